package store

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

type stateError struct{ error }

func (stateError) SQLState() string { return "40001" }

type numbered struct{ error }

func (numbered) Code() int { return 5 }

// coded is an error with a SQLSTATE.
type coded string

func (c coded) Error() string    { return "SQLSTATE " + string(c) }
func (c coded) SQLState() string { return string(c) }

// constraint is SQLite's error of a trigger.
type constraint struct{ error }

func (constraint) Code() int { return 1811 }

func TestErrorCodeQuotesNothing(t *testing.T) {
	secret := errors.New("ana@example.test")
	closed := sql.OpenDB(nil)
	require.NoError(t, closed.Close())
	tests := []struct {
		err  error
		want string
	}{
		{fmt.Errorf("x: %w", stateError{secret}), "40001"},
		{fmt.Errorf("x: %w", numbered{secret}), "code 5"},
		{fmt.Errorf("%w %w", context.DeadlineExceeded, secret), "timeout"},
		{fmt.Errorf("%w %w", driver.ErrBadConn, secret), "bad_connection"},
		{&net.OpError{Op: "dial", Err: secret}, "dial"},
		{&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, "connection_refused"},
		{&net.OpError{Op: "read", Err: syscall.ECONNRESET}, "connection_reset"},
		{fmt.Errorf("%w: %w", io.ErrUnexpectedEOF, secret), "eof"},
		{fmt.Errorf("x: %w", typed{}), "typed"},
		{fmt.Errorf("x: %w", context.Canceled), "canceled"},
		{closed.Ping(), "database_closed"},
		{secret, "unknown"},
	}
	for _, tt := range tests {
		require.Equal(t, tt.want, ErrorCode(tt.err))
	}
}

// typed is an error whose type says more than nothing.
type typed struct{}

func (typed) Error() string { return "ana@example.test" }

func TestRefusals(t *testing.T) {
	for _, moment := range []error{
		coded("08006"), coded("25006"), coded("40001"), coded("53300"), coded("55P03"), coded("57P01"), coded("58030"),
		coded("26000"), coded("28000"), coded("3D000"), coded("XX000"),
		context.DeadlineExceeded, errors.New("23514"), numbered{errors.New("busy")},
	} {
		require.False(t, RefusesStatement(moment), moment)
	}
	for _, values := range []error{
		coded("23514"), coded("22001"), coded("54000"), coded("P0001"), constraint{errors.New("trigger")},
	} {
		err := fmt.Errorf("x: %w", values)
		require.True(t, RefusesStatement(err) && RefusesValues(err), err)
	}
	for _, schema := range []error{coded("42P01"), coded("42703"), coded("42501")} {
		require.True(t, RefusesStatement(schema) && !RefusesValues(schema), schema)
	}
}

func TestChunkLen(t *testing.T) {
	small := make([]Row, 2500)
	require.Equal(t, insertRows, chunkLen(small))
	require.Equal(t, 3, chunkLen(small[:3]))
	big := []Row{{Payload: make([]byte, insertBytes+1)}, {Payload: make([]byte, 1)}}
	require.Equal(t, 1, chunkLen(big), "one that is too big goes alone")
	half := []Row{
		{Payload: make([]byte, insertBytes/2)}, {Payload: make([]byte, insertBytes/2)}, {}, {Payload: []byte{1}},
	}
	require.Equal(t, 3, chunkLen(half))
}

func TestTheLogNamesAPluginThatIsRegisteredTwice(t *testing.T) {
	require.Equal(t, "plugin_already_registered", ErrorCode(gorm.ErrRegistered))
}
