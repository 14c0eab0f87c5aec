package main

import (
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

func TestEndpointsAreReadFromThePrimary(t *testing.T) {
	db, replica := sqlitetest.Open(t), sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&Endpoint{}))
	require.NoError(t, replica.AutoMigrate(&Endpoint{}))
	require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{
		Replicas: []gorm.Dialector{&sqlite.Dialector{Conn: replica.ConnPool}},
	})))
	d := outbox.Delivery{TenantID: "north", Recipient: "https://erp.north.invalid"}
	added, err := addEndpoint(db, Endpoint{TenantID: d.TenantID, URL: d.Recipient})
	require.NoError(t, err)
	require.Contains(t, added.Secret, "whsec_")

	secrets, err := endpointSecrets(db, d)
	require.NoError(t, err)
	require.Equal(t, []string{added.Secret}, secrets)

	removeEndpoint(db, d)
	_, err = endpointSecrets(db, d)
	require.Equal(t, "endpoint_removed", policy.FailureOf(err).Code)
}
