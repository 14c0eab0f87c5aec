package store

import (
	"database/sql"
	"encoding/json"
)

// Key names the ordering key of a tenant, for ClaimRequest.Keys and After. It is a JSON array,
// which statements can also read and return.
func Key(orderingKey, tenant string) string {
	key, _ := json.Marshal([]string{orderingKey, tenant}) // cannot fail for strings
	return string(key)
}

// splitKey returns the parts of a Key. The empty string comes before all keys.
func (s *Store) splitKey(key string) (orderingKey, tenant string) {
	parts := [2]string{"", firstTenants[s.options.TenantType]}
	_ = json.Unmarshal([]byte(key), &parts)
	return parts[0], parts[1]
}

// orderOfKeys returns the order of the index of ordered claims, within a topic.
func (s *Store) orderOfKeys() string {
	return s.engine.openKey() + ", " + s.engine.quote(s.options.TenantName) + ", id"
}

// fromKey selects the records of a Key and of those after it.
func (s *Store) fromKey(key string) condition {
	name, tenant := s.splitKey(key)
	return condition{isFromKey.text(s), []any{name, name, tenant}}
}

var isFromKey = define[positional]("isFromKey", texts{
	standard: `ordering_key >= ? AND (ordering_key, {tenant}) >= (?, CAST(? AS {tenant type}))`,
	mysql:    `(open_key > ? OR open_key = ? AND {tenant} >= ?)`,
})

// withKeysOf selects the records of some Keys. The first term gives the index its ranges.
func (s *Store) withKeysOf(keys []string) condition {
	column := s.engine.openKey()
	names, each := make([]string, len(keys)), make([]condition, len(keys))
	for i, key := range keys {
		name, tenant := s.splitKey(key)
		names[i] = name
		each[i] = condition{column + " = ? AND " + hasTenant.text(s), []any{name, tenant}}
	}
	return join([]condition{{column + " IN ?", []any{names}}, either(each...)}, " AND ")
}

// keyList collects Keys.
type keyList []string

// scan adds the ordering key and the tenant of a row.
func (l *keyList) scan(rows *sql.Rows) error {
	var name, tenant string
	err := rows.Scan(&name, &tenant)
	*l = append(*l, Key(name, tenant))
	return err
}
