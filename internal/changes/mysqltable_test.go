package changes

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIndexesAreReadWithAnyQuotes(t *testing.T) {
	const create = "CREATE TABLE `t` (\n  `ID` bigint NOT NULL,\n" +
		"  PRIMARY KEY (`tenant`,`ID` DESC),\n" +
		"  UNIQUE KEY `by_code` (`code`(8)) USING BTREE,\n" +
		"  KEY `on_mysql` (`ID`) /*!80000 INVISIBLE */,\n" +
		"  KEY `on_mariadb` (`ID`) IGNORED,\n" +
		"  FULLTEXT KEY `words` (`code`),\n" +
		"  KEY `by_id` (`ID`,`code`)\n) ENGINE=InnoDB"
	for _, quote := range []string{"`", `"`, ""} {
		require.Equal(t, []index{
			{"PRIMARY", true, []string{"tenant", "id"}},
			{"by_code", true, []string{"code"}},
			{"by_id", false, []string{"id", "code"}},
		}, indexesIn(strings.ReplaceAll(create, "`", quote)))
	}
}

func TestWhichIndexFindsAKey(t *testing.T) {
	key := []string{"Tenant", "id"}
	require.True(t, index{columns: []string{"id", "tenant", "at"}}.finds(key))
	require.True(t, index{unique: true, columns: []string{"id"}}.finds(key))
	require.False(t, index{columns: []string{"tenant"}}.finds(key))
	require.False(t, index{unique: true, columns: []string{"tenant", "at", "id"}}.finds(key))
}
