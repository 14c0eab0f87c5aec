package oteloutbox

import (
	"path/filepath"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"gorm.io/gorm"
)

// databaseName returns the name that all processes of a service have in common, or nothing if it
// cannot be read.
func databaseName(db *gorm.DB) string {
	if db.Name() != "sqlite" {
		return db.Migrator().CurrentDatabase()
	}
	// Every SQLite database is called main. Containers may mount its file in different directories.
	var file string
	db.Raw("SELECT file FROM pragma_database_list WHERE name = 'main'").Scan(&file)
	if file == "" {
		return "memory"
	}
	return filepath.Base(file)
}

// inDatabase returns the attributes of a series, with the name of its database if that is known.
func inDatabase(name string, attrs ...attribute.KeyValue) metric.MeasurementOption {
	if name != "" {
		attrs = append(attrs, semconv.DBNamespace(clean(name)))
	}
	return metric.WithAttributes(attrs...)
}
