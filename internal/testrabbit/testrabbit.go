//go:build unix

// Package testrabbit runs a temporary RabbitMQ node for tests.
package testrabbit

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox/internal/testbin"
	"github.com/gorm-outbox/outbox/internal/testnet"
)

// Node is a RabbitMQ node with its own directory and ports.
type Node struct {
	dir, bin   string
	port, dist int
	epmd       int       // the port of its own Erlang port mapper
	server     *exec.Cmd // nil while the node is not running
	output     bytes.Buffer
}

const baseConfig = `listeners.tcp.1 = %s
disk_free_limit.absolute = 1MB
log.console = true
log.console.level = warning
log.file = false
`

// New prepares a node with further lines for rabbitmq.conf, but does not start it.
func New(config string, plugins ...string) (*Node, error) {
	program, err := testbin.Find("rabbitmq")
	if err != nil {
		return nil, err
	}
	n := &Node{bin: filepath.Dir(program)}
	for _, port := range []*int{&n.port, &n.dist, &n.epmd} {
		if *port, err = testnet.FreePort(); err != nil {
			return nil, err
		}
	}
	if n.dir, err = os.MkdirTemp("", "outbox-rabbitmq-"); err != nil {
		return nil, err
	}
	for name, text := range map[string]string{
		"rabbitmq.conf": fmt.Sprintf(baseConfig, n.Addr()) + config,
		"plugins":       "[" + strings.Join(plugins, ",") + "].\n",
	} {
		if err := os.WriteFile(filepath.Join(n.dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// Addr returns the host and port for AMQP.
func (n *Node) Addr() string { return fmt.Sprintf("127.0.0.1:%d", n.port) }

// Command returns a command that runs one of RabbitMQ's programs for this node.
func (n *Node) Command(name string, args ...string) *exec.Cmd {
	return n.prepare(exec.Command(filepath.Join(n.bin, name), args...))
}

// Shell returns a command that runs a script, in which rabbitmqctl controls this node.
func (n *Node) Shell(script string) *exec.Cmd {
	return n.prepare(exec.Command("sh", "-euc", script))
}

func (n *Node) prepare(c *exec.Cmd) *exec.Cmd {
	c.Dir = n.dir
	c.Env = append(os.Environ(),
		"PATH="+n.bin+":"+os.Getenv("PATH"),
		"HOME="+n.dir, // for the cookie
		fmt.Sprintf("RABBITMQ_NODENAME=outbox%d@localhost", n.port),
		"RABBITMQ_CONFIG_FILE="+filepath.Join(n.dir, "rabbitmq.conf"),
		"RABBITMQ_CONF_ENV_FILE="+filepath.Join(n.dir, "none"),
		"RABBITMQ_MNESIA_BASE="+filepath.Join(n.dir, "data"),
		"RABBITMQ_LOG_BASE="+filepath.Join(n.dir, "log"),
		"RABBITMQ_ENABLED_PLUGINS_FILE="+filepath.Join(n.dir, "plugins"),
		fmt.Sprintf("RABBITMQ_DIST_PORT=%d", n.dist),
		fmt.Sprintf("ERL_EPMD_PORT=%d", n.epmd), "ERL_EPMD_ADDRESS=127.0.0.1",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1:1",
	)
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that Kill also ends its children
	return c
}

// Start starts the node and waits until it listens, which is the last step of its boot.
func (n *Node) Start() error {
	server := n.Command("rabbitmq-server")
	server.Stdout, server.Stderr = &n.output, &n.output
	if err := server.Start(); err != nil {
		return err
	}
	n.server = server
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(5 * time.Minute); time.Now().Before(end); <-tick.C {
		if conn, err := net.Dial("tcp", n.Addr()); err == nil {
			return conn.Close()
		}
	}
	n.Kill()
	return fmt.Errorf("RabbitMQ does not start: %s", n.output.String())
}

// Kill ends the node as a crash would.
func (n *Node) Kill() {
	if n.server != nil {
		_ = syscall.Kill(-n.server.Process.Pid, syscall.SIGKILL)
		_ = n.server.Wait() // it was killed
		n.server = nil
	}
}

// Remove ends the node and its port mapper, and removes the directory.
func (n *Node) Remove() {
	n.Kill()
	_ = n.Shell(fmt.Sprintf("epmd -port %d -kill", n.epmd)).Run() // it may not be running
	_ = os.RemoveAll(n.dir)
}
