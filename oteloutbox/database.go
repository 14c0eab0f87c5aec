package oteloutbox

import (
	"path/filepath"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// nameQueries has the query for the name of the database, by dialect. Every SQLite database is
// called main, so its file serves instead.
var nameQueries = map[string]string{
	"postgres": "SELECT current_database()",
	"mysql":    "SELECT database()",
	"sqlite":   "SELECT file FROM pragma_database_list WHERE name = 'main'",
}

// databaseName returns the name that all processes of a service have in common, or nothing if it
// cannot be read. It logs no error, because the query of the backlog reports an outage.
func databaseName(db *gorm.DB) string {
	var name string
	err := db.Session(&gorm.Session{Logger: logger.Discard}).
		Raw(nameQueries[db.Name()]).Scan(&name).Error
	switch {
	case err != nil:
		return ""
	case db.Name() != "sqlite":
		return name
	case name == "":
		return "memory"
	}
	return filepath.Base(name) // containers may mount the file in different directories
}

// inDatabase returns the attributes of a series, with the name of its database if that is known.
func inDatabase(name string, attrs ...attribute.KeyValue) metric.MeasurementOption {
	if name != "" {
		attrs = append(attrs, semconv.DBNamespace(clean(name)))
	}
	return metric.WithAttributes(attrs...)
}
