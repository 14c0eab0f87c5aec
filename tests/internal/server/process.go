// Package server runs database servers as children of the test process.
package server

import (
	"bytes"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// Loopback is the address that the servers listen on.
const Loopback = "127.0.0.1"

// stopTimeout is how long a server may take to stop. PostgreSQL itself gives its children 5 s
// before it kills them.
const stopTimeout = 15 * time.Second

// Process is a running server.
type Process struct {
	Cmd     *exec.Cmd
	Done    chan struct{} // closed when it has exited; Cmd.ProcessState then says how
	LogFrom int64         // where its part of the log begins
}

// Start runs a server, which ends with the test process on Linux. It runs the command from a
// goroutine that keeps its thread until the server has exited: Linux sends the parent-death signal
// when the thread that forked ends, not when the process does.
func Start(cmd *exec.Cmd) (*Process, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	dieWithParent(cmd.SysProcAttr)
	p := &Process{Cmd: cmd, Done: make(chan struct{})}
	started := make(chan error)
	go func() {
		defer close(p.Done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // says what ProcessState says
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// End sends the signal and waits for the exit. A server that does not heed it is killed.
func (p *Process) End(signal syscall.Signal) {
	_ = p.Cmd.Process.Signal(signal) // fails only when it has exited already
	patience := time.NewTimer(stopTimeout)
	defer patience.Stop()
	select {
	case <-p.Done:
	case <-patience.C:
		_ = p.Cmd.Process.Kill()
		<-p.Done
	}
}

// Tail returns the last lines of a log.
func Tail(log []byte, lines int) []byte {
	all := bytes.SplitAfter(bytes.TrimSpace(log), []byte("\n"))
	return bytes.Join(all[max(0, len(all)-lines):], nil)
}
