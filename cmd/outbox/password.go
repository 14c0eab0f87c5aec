package main

import (
	"context"
	"database/sql/driver"
	"errors"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

// ambiguousURL matches a URL of PostgreSQL with an @ that may be part of the password, or that may
// end a password containing @, / or ?. pgx ends the password at the first @, unless a / comes
// before it, so parts of the password can end up in the user, host, port, database or options.
// Such a URL can also be correct, as with an @ in the name of the database, so it is not refused.
var ambiguousURL = regexp.MustCompile(`(?s)^postgres(ql)?://.*[@/?].*@`)

// parsedAsMeant reports whether the first host, its port and the database of an ambiguous URL are
// no parts of the password. Only a connection can show that.
func parsedAsMeant(ctx context.Context, dsn string) bool {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close(ctx) }() // it has sent no statement

	return !strings.Contains(conn.Config().Host, "@") // or pgx has fallen back to another host
}

var errHidden = errors.New(
	"the reason is hidden because it may quote the password; to see it, write every @ in the URL " +
		"as %40, except the one before the host, and a / or ? in the password as %2F or %3F")

// discreetConnector hides why a connection failed, because pgx and the server quote what they have
// read from the URL. It also covers the connections that the pool opens later.
type discreetConnector struct{ driver.Connector }

func (c discreetConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, errors.Join(ctx.Err(), errHidden)
	}
	return conn, nil
}
