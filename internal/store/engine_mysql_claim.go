package store

import (
	"cmp"

	"gorm.io/gorm"
)

func (mysql) openKey() string { return "open_key" }

func (m mysql) claim(c claiming, st statement[claimParams]) ([]*Claim, error) {
	return m.lockAndLease(c, func(c claiming) ([]*Claim, error) { return c.scan(st) })
}

// lockAndLease runs the transaction of a claim. The function lock locks records and returns them,
// and lockAndLease then leases or closes each one.
//
// A node of a cluster can abort a transaction whose locks another node needs. If the driver does
// not notice, the next statement runs without a transaction and may lease fewer records than were
// locked. The whole claim is then repeated.
func (m mysql) lockAndLease(
	c claiming, lock func(claiming) ([]*Claim, error),
) (claims []*Claim, err error) {
	err = m.chunk(c.db, func(tx *gorm.DB) error {
		c := c
		c.db = tx
		if claims, err = lock(c); err != nil {
			return err
		}
		var live, closed []int64
		for _, claim := range claims {
			if claim.Closed == "" {
				live = append(live, claim.ID)
			} else {
				closed = append(closed, claim.ID)
			}
		}
		if c.ids = live; len(c.ids) > 0 {
			leased := c.bind(leaseLocked).exec(tx)
			if leased.Error != nil || int(leased.RowsAffected) < len(c.ids) {
				return cmp.Or(leased.Error, errLocksLost)
			}
		}
		if c.ids = closed; len(c.ids) > 0 {
			return c.bind(closeLocked).exec(tx).Error
		}
		return nil
	})
	return claims, err
}
