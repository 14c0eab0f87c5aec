package dbconn

import (
	"context"
	"reflect"

	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// MuteInfo keeps GORM's callback processors from logging at the level Info, as they do for every
// Replace, until the returned function is called. Warnings and errors still reach the logger.
//
// A processor logs through the handle that gorm.Open returned. Changing the logger of that handle
// would race with the application's queries. So the processor gets another handle, in an unexported
// field that only the registration of callbacks reads. If GORM no longer has that field, nothing is
// muted.
func MuteInfo(processors ...any) (restore func()) {
	originals := map[**gorm.DB]*gorm.DB{}
	for _, processor := range processors {
		if handle := handleOf(processor); handle != nil {
			db := *handle
			originals[handle] = db
			*handle = db.Session(&gorm.Session{Logger: withoutInfo{db.Logger}})
		}
	}
	return func() {
		for handle, db := range originals {
			*handle = db
		}
	}
}

// handleOf returns the address of the handle in a processor, or nil if it has none.
func handleOf(processor any) **gorm.DB {
	value := reflect.Indirect(reflect.ValueOf(processor))
	if value.Kind() != reflect.Struct || !value.CanAddr() {
		return nil
	}
	field := value.FieldByName("db")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*gorm.DB]() || field.IsNil() {
		return nil
	}
	return (**gorm.DB)(field.Addr().UnsafePointer())
}

type withoutInfo struct{ logger.Interface }

func (withoutInfo) Info(context.Context, string, ...any) {}
