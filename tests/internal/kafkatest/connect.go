package kafkatest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/server"
)

// ConnectOptions configures a [Connect] worker.
type ConnectOptions struct {
	// JVM runs the worker. Unless it is for production, the worker stores offsets every second, and
	// takes its connectors back soon after a crash.
	JVM JVM
	// Settings override those of the worker.
	Settings map[string]string
}

// Connect is a Kafka Connect worker in distributed mode, alone in its group. No other call may
// overlap with Kill, Restart or Stop.
type Connect struct {
	cluster *Cluster
	jvm     JVM
	dir     string
	url     string
	process *server.Process // nil while it is stopped
}

var quickWorkerSettings = map[string]string{
	"offset.flush.interval.ms":         "1000",
	"scheduled.rebalance.max.delay.ms": "0",
	"heartbeat.interval.ms":            "1000",
}

// StartConnect starts a worker that has Debezium, and waits until it accepts connectors.
func (c *Cluster) StartConnect(o ConnectOptions) (*Connect, error) {
	port, err := testnet.FreePort()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "outbox-connect-")
	if err != nil {
		return nil, err
	}
	w := &Connect{
		cluster: c, jvm: o.JVM, dir: dir, url: fmt.Sprintf("http://%s:%d", server.Loopback, port),
	}
	quick := quickWorkerSettings
	if o.JVM.Production {
		quick = nil
	}
	if err = WriteProperties(w.file("properties"), w.settings(), quick, o.Settings); err == nil {
		err = w.Restart()
	}
	if err != nil {
		w.Stop()
		return nil, err
	}
	return w, nil
}

func (w *Connect) file(name string) string { return filepath.Join(w.dir, name) }

func (w *Connect) settings() map[string]string {
	group := filepath.Base(w.dir)
	settings := map[string]string{
		"bootstrap.servers":         strings.Join(w.cluster.Addrs(), ","),
		"listeners":                 w.url,
		"group.id":                  group,
		"plugin.path":               PluginPath(),
		"plugin.discovery":          "service_load", // scanning every jar is slow
		"key.converter":             "org.apache.kafka.connect.json.JsonConverter",
		"value.converter":           "org.apache.kafka.connect.json.JsonConverter",
		"offset.storage.partitions": "1",
		"status.storage.partitions": "1",
	}
	for _, store := range []string{"config", "offset", "status"} {
		settings[store+".storage.topic"] = group + "-" + store
		settings[store+".storage.replication.factor"] = strconv.Itoa(len(w.cluster.brokers))
	}
	return settings
}

// PID returns the process ID of the running worker.
func (w *Connect) PID() int { return w.process.Cmd.Process.Pid }

// Kill ends the worker as a crash would.
func (w *Connect) Kill() {
	if w.process != nil {
		w.process.End(syscall.SIGKILL)
		w.process = nil
	}
}

// Restart kills the worker if it is running, starts it again, and waits until it is healthy.
func (w *Connect) Restart() (err error) {
	w.Kill()
	cmd := w.jvm.Command("org.apache.kafka.connect.cli.ConnectDistributed", w.file("properties"))
	if w.process, err = StartLogged(cmd, w.file("log")); err != nil {
		return err
	}
	return w.await(func() error { return w.Call(http.MethodGet, "/health", nil, nil) })
}

// Stop kills the worker and removes its files.
func (w *Connect) Stop() {
	w.Kill()
	_ = os.RemoveAll(w.dir)
}

// Log returns what the worker has logged since its first start.
func (w *Connect) Log() []byte {
	log, _ := os.ReadFile(w.file("log"))
	return log
}

// await repeats f until it succeeds.
func (w *Connect) await(f func() error) error {
	deadline := time.After(3 * time.Minute)
	for {
		err := f()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(250 * time.Millisecond):
			continue
		case <-w.process.Done:
		case <-deadline:
		}
		return fmt.Errorf("kafkatest: %w\n%s", err, server.Tail(w.Log(), 25))
	}
}

var restClient = &http.Client{
	Timeout: 2 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true},
}

// Call makes one request to the worker's REST API. The body and the result are JSON, or nil.
func (w *Connect) Call(method, path string, body, result any) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, w.url+path, &content)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := restClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case result == nil:
		return nil
	}
	return json.Unmarshal(text, result)
}
