package dbconn

import (
	"database/sql"
	"reflect"
)

// AnnouncedPID returns the process ID that a PostgreSQL connection was given when it was opened, or
// zero if the driver is not pgx. It equals pg_backend_pid() only on a direct connection, because a
// pooler announces a number of its own.
func AnnouncedPID(conn *sql.Conn) (pid uint32) {
	_ = conn.Raw(func(driver any) error {
		// The core does not import pgx, so this calls Conn().PgConn() by name. The names are
		// constants, or the linker would keep every method of the program.
		client := result(reflect.ValueOf(driver).MethodByName("Conn"))
		if !client.IsValid() {
			return nil
		}
		if wire := result(client.MethodByName("PgConn")); wire.IsValid() {
			if pg, ok := wire.Interface().(interface{ PID() uint32 }); ok {
				pid = pg.PID()
			}
		}
		return nil
	})
	return pid
}

// result calls a method if it has no parameters and returns one pointer. Otherwise, or if that
// pointer is nil, it returns the zero Value.
func result(method reflect.Value) reflect.Value {
	if !method.IsValid() || method.Type().NumIn() != 0 || method.Type().NumOut() != 1 {
		return reflect.Value{}
	}
	if v := method.Call(nil)[0]; v.Kind() == reflect.Pointer && !v.IsNil() {
		return v
	}
	return reflect.Value{}
}
