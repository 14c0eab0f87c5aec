package pgtest

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/gorm-outbox/outbox/internal/testnet"
)

// StartStandby copies a cluster and starts the copy as its standby, which streams through a new
// physical slot of the given name. The caller ends it with Stop.
func StartStandby(primary *Cluster, slot string, o Options) (*Cluster, error) {
	dir, err := primary.account.makeTempDir(o.Durable)
	if err != nil {
		return nil, err
	}
	c := &Cluster{bin: primary.bin, dir: dir, account: primary.account}
	if err := follow(c, primary, slot, o); err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

func follow(standby, primary *Cluster, slot string, o Options) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(standby.bin, "pg_basebackup"),
		"--dbname", primary.DSN(maintenance), "--pgdata", standby.dataDir(), "--checkpoint", "fast",
		"--create-slot", "--slot", slot, "--write-recovery-conf", "--no-sync")
	standby.prepare(cmd)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("pgtest: %s: %w\n%s", cmd.Path, err, out)
	}
	if err := standby.configure(o); err != nil {
		return err
	}
	if standby.port, err = testnet.FreePort(); err != nil {
		return fmt.Errorf("pgtest: %w", err)
	}
	return standby.Restart()
}
