package ses_test

import "github.com/gorm-outbox/outbox/internal/testnet"

func init() { testnet.Offline() }
