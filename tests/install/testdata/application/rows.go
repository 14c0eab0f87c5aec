package main

import (
	"database/sql"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"

	"gorm.io/gorm"
)

// Sample has a column of each usual type.
type Sample struct {
	ID       int64
	Bool     bool
	Int      int64
	Uint     uint64
	Float    float64
	Text     string
	Bytes    []byte
	Time     *time.Time
	Pointer  *string
	NullInt  sql.NullInt64
	NullText sql.NullString
	List     []string `gorm:"serializer:json"`
}

func at(t time.Time) *time.Time { return &t }

var samples = map[string]Sample{
	"nil": {},
	"empty": {
		Bytes: []byte{}, Pointer: new(string), List: []string{},
		NullInt: sql.NullInt64{Valid: true}, NullText: sql.NullString{Valid: true},
	},
	"lowest":      {Int: math.MinInt64, Float: -math.MaxFloat64, Time: at(time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC))},
	"highest":     {Bool: true, Int: math.MaxInt64, Uint: math.MaxInt64, Float: math.MaxFloat64},
	"last day":    {Time: at(time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC))},
	"zero time":   {Time: &time.Time{}},
	"zoned time":  {Time: at(time.Date(2024, 2, 29, 1, 2, 3, 123456789, time.FixedZone("", -12600)))},
	"unsigned":    {Uint: math.MaxUint64},
	"tiny":        {Float: math.SmallestNonzeroFloat64},
	"infinite":    {Float: math.Inf(1)},
	"quotes":      {Text: `'"\?$1%_😀` + "\r\n ", Bytes: []byte{0, '\'', '\\', 255}, List: []string{"", `"`}},
	"NUL":         {Text: "a\x00b"},
	"like a time": {Text: "2024-02-29 01:02:03"},
	"long":        {Text: strings.Repeat("ñ", 1<<16), Bytes: make([]byte, 1<<16)},
}

// observeRows stores each sample, and notes what GORM reads back and what the database holds.
func observeRows(db *gorm.DB) {
	check(db.AutoMigrate(&Sample{}))
	for name, sample := range samples {
		err := db.Create(&sample).Error
		observed["row "+name+": refused"] = fmt.Sprint(err != nil)
		if err != nil {
			continue
		}
		var read Sample
		check(db.Take(&read, sample.ID).Error)
		for _, field := range reflect.VisibleFields(reflect.TypeOf(read))[1:] {
			column := db.NamingStrategy.ColumnName("", field.Name)
			var nulls int64
			check(db.Model(&Sample{}).Where(map[string]any{"id": read.ID, column: nil}).Count(&nulls).Error)
			value := describe(reflect.ValueOf(read).FieldByIndex(field.Index))
			observed["row "+name+": "+column] = fmt.Sprintf("%s, NULL %t", value, nulls == 1)
		}
	}
}

func describe(v reflect.Value) string {
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	if t, ok := v.Interface().(time.Time); ok {
		return t.Format(time.RFC3339Nano)
	}
	return fmt.Sprintf("%#v", v.Interface())
}
