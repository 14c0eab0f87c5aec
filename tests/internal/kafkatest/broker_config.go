package kafkatest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/server"
)

// Listener names one of the ports of each broker.
type Listener string

// The listeners of a broker.
const (
	Plain  Listener = "PLAIN"  // needs no login, and allows everything
	Secure Listener = "SECURE" // TLS and SCRAM-SHA-256; allows only what an ACL grants
	// Misadvertised is like Plain, but tells clients to use a port that nobody listens on.
	Misadvertised Listener = "MISADVERTISED"

	controller Listener = "CONTROLLER"
	nowhere    Listener = "NOWHERE"
)

const clusterID = "b3V0Ym94LWthZmthLXRlcw"

// quickSettings let a cluster notice a dead broker within seconds, and save threads and memory.
var quickSettings = map[string]string{
	"broker.heartbeat.interval.ms":   "500",
	"broker.session.timeout.ms":      "4000",
	"replica.fetch.backoff.ms":       "100",
	"group.min.session.timeout.ms":   "1000",
	"auto.leader.rebalance.enable":   "false",
	"num.network.threads":            "1",
	"num.io.threads":                 "2",
	"background.threads":             "2",
	"log.cleaner.dedupe.buffer.size": "2097152",
	"log.index.size.max.bytes":       "1048576",
}

// allocate gives each broker its folder and its ports.
func (c *Cluster) allocate() error {
	taken := map[int]bool{}
	for id := range c.options.Brokers {
		b := &broker{dir: filepath.Join(c.dir, strconv.Itoa(id)), addrs: map[Listener]string{}}
		for _, l := range []Listener{Plain, Secure, Misadvertised, controller, nowhere} {
			for b.addrs[l] == "" {
				port, err := testnet.FreePort()
				if err != nil {
					return err
				}
				if !taken[port] {
					taken[port], b.addrs[l] = true, server.Loopback+":"+strconv.Itoa(port)
				}
			}
		}
		c.brokers = append(c.brokers, b)
		if err := os.Mkdir(b.dir, 0o700); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) configure() error {
	security, err := c.securitySettings()
	if err != nil {
		return err
	}
	quick := quickSettings
	if c.options.JVM.Production {
		quick = nil
	}
	for id, b := range c.brokers {
		if err := WriteProperties(b.file("server.properties"),
			c.commonSettings(), b.settings(id), security, quick, c.options.Settings); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) commonSettings() map[string]string {
	var voters []string
	for id, addr := range c.AddrsOf(controller) {
		voters = append(voters, fmt.Sprintf("%d@%s", id, addr))
	}
	all := strconv.Itoa(len(c.brokers))
	return map[string]string{
		"process.roles":                    "broker,controller",
		"controller.quorum.voters":         strings.Join(voters, ","),
		"controller.listener.names":        string(controller),
		"inter.broker.listener.name":       string(Plain),
		"auto.create.topics.enable":        "false",
		"default.replication.factor":       all,
		"min.insync.replicas":              strconv.Itoa(len(c.brokers)/2 + 1),
		"offsets.topic.replication.factor": all,
		"offsets.topic.num.partitions":     "1",
		"group.initial.rebalance.delay.ms": "0",
	}
}

func (b *broker) settings(id int) map[string]string {
	const listeners = "PLAIN://%s,SECURE://%s,CONTROLLER://%s,MISADVERTISED://"
	common := fmt.Sprintf(listeners, b.addrs[Plain], b.addrs[Secure], b.addrs[controller])
	return map[string]string{
		"node.id":              strconv.Itoa(id),
		"log.dirs":             b.file("data"),
		"listeners":            common + b.addrs[Misadvertised],
		"advertised.listeners": common + b.addrs[nowhere],
		"listener.security.protocol.map": "PLAIN:PLAINTEXT,SECURE:SASL_SSL," +
			"CONTROLLER:PLAINTEXT,MISADVERTISED:PLAINTEXT",
	}
}

// format prepares the first broker's storage and copies it, which saves a JVM for each other one.
func (c *Cluster) format() error {
	first := c.brokers[0]
	if _, err := Tool(context.Background(), "", "kafka.tools.StorageTool", "format",
		"--cluster-id", clusterID, "--config", first.file("server.properties")); err != nil {
		return err
	}
	for i, b := range c.brokers[1:] {
		if err := os.CopyFS(b.file("data"), os.DirFS(first.file("data"))); err != nil {
			return err
		}
		if err := WriteProperties(b.file("data/meta.properties"), map[string]string{
			"version": "1", "cluster.id": clusterID, "node.id": strconv.Itoa(i + 1),
		}); err != nil {
			return err
		}
	}
	return nil
}
