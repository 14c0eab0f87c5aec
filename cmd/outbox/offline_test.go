package main

import (
	"os"

	"github.com/gorm-outbox/outbox/internal/testnet"
)

func init() {
	testnet.Offline()
	// Without a host in the DSN, pgx would try the PostgreSQL server of this machine.
	_ = os.Setenv("PGHOST", "db.invalid")
}
