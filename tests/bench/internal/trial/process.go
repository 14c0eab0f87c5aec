package trial

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
)

// process is a child process from the view of its parent.
type process struct {
	task    Task
	cmd     *exec.Cmd
	in      io.WriteCloser
	out     *json.Decoder
	errText bytes.Buffer
	ended   bool
}

// startProcess starts a child process and sends its task. The end of ctx kills the process.
func startProcess(ctx context.Context, program string, task Task) (_ *process, err error) {
	p := &process{task: task, cmd: exec.CommandContext(ctx, program)}
	p.cmd.Env = append(os.Environ(), childEnv+"=1")
	p.cmd.Stderr = &p.errText
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = json.NewDecoder(out)
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	if err := json.NewEncoder(p.in).Encode(task); err != nil {
		return nil, errors.Join(err, p.end())
	}
	return p, nil
}

// ready waits until the child process is ready to begin.
func (p *process) ready() error {
	var answer json.RawMessage
	if err := p.out.Decode(&answer); err != nil {
		return p.explain(err)
	}
	if string(answer) == "true" {
		return nil
	}
	var r Result // the child failed before it was ready
	if err := json.Unmarshal(answer, &r); err != nil {
		return p.explain(err)
	}
	return p.explain(errors.New(r.Error))
}

func (p *process) begin() error {
	_, err := io.WriteString(p.in, "begin\n")
	return err
}

// result waits for the result of the child process.
func (p *process) result() (Result, error) {
	var r Result
	if err := p.out.Decode(&r); err != nil {
		return r, p.explain(err)
	}
	if r.Error != "" {
		return r, p.explain(errors.New(r.Error))
	}
	return r, nil
}

// end closes the input of the child process and waits until it ends.
func (p *process) end() error {
	if p.ended {
		return nil
	}
	p.ended = true
	_ = p.in.Close() // fails only if the child has already ended
	if err := p.cmd.Wait(); err != nil {
		return p.explain(err)
	}
	return nil
}

func (p *process) explain(err error) error {
	text := strings.TrimSpace(p.errText.String())
	if text != "" {
		text = "; it said:\n" + text
	}
	return fmt.Errorf("%s of %s: %w%s", p.task.Role, p.task.Contender, err, text)
}
