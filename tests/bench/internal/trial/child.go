package trial

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/ledger"
)

// childEnv is the environment variable that marks a child process.
const childEnv = "OUTBOX_BENCH_CHILD"

// IsChild reports whether this process is a child process, which must call [Child].
func IsChild() bool { return os.Getenv(childEnv) != "" }

// Child runs the task of a child process and returns the exit status. It communicates with the
// measuring process over stdin and stdout, one line of JSON at a time. It reads its task, reports
// that it is ready, waits for the start signal and reports its result. Then it waits for the end of
// its input. Its connections stay open until then, because the measuring process reads the usage of
// the server in the meantime.
func Child() int {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	in, out := bufio.NewReader(os.Stdin), json.NewEncoder(os.Stdout)
	var task Task
	line, err := in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &task)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "read the task:", err)
		return 2
	}
	begin := func() error {
		if err := out.Encode(true); err != nil {
			return err
		}
		if _, err := in.ReadBytes('\n'); err != nil {
			return err
		}
		go func() { // the input ends when the measuring process closes it or ends
			_, _ = in.ReadByte()
			cancel()
		}()
		return nil
	}
	result := func(r Result) error {
		if err := out.Encode(r); err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	}
	if err := perform(ctx, task, begin, result); err != nil {
		if err := out.Encode(Result{Error: err.Error()}); err != nil {
			fmt.Fprintln(os.Stderr, "write the result:", err)
			return 2
		}
	}
	return 0
}

// job is the work for a task. Only run is measured. warm runs before it.
type job struct {
	warm, run func(context.Context) error
	finish    func(*Result) error // adds the other results
}

// perform runs a task. It measures from the return of begin to the end of run.
func perform(ctx context.Context, task Task, begin func() error, report func(Result) error) error {
	definition, ok := contender.Find(task.Contender)
	if !ok {
		return fmt.Errorf("no contender %q", task.Contender)
	}
	c, err := definition.Open(ctx, contender.Options{
		DSN: task.DSN, MySQL: task.MySQL, Conns: conns(task), Light: task.Light,
	})
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer c.Close()
	var book *ledger.Ledger
	if task.Ledger != "" {
		if book, err = ledger.Open(task.Ledger); err != nil {
			return err
		}
	}
	j := roles[task.Role](task, c, book)
	if j.warm != nil {
		if err := j.warm(ctx); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	stop, err := profile(task)
	if err != nil {
		return err
	}
	defer stop()
	if err := begin(); err != nil {
		return err
	}
	before := look()
	if err := j.run(ctx); err != nil {
		return err
	}
	result := look().since(before)
	stop()
	if j.finish != nil {
		if err := j.finish(&result); err != nil {
			return err
		}
	}
	return report(result)
}

// conns returns the largest number of simultaneous transactions of a task.
func conns(task Task) int {
	const workers, spare = 10, 2 // a few more than any contender needs
	if task.Role == Live {
		return workers + task.Goroutines
	}
	return max(workers, task.Goroutines+spare, task.Concurrency)
}

// state is the resource usage of this process so far.
type state struct {
	at      time.Time
	cpu     time.Duration
	mallocs uint64
	bytes   uint64
	empty   int64 // claims
}

func look() state {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // cannot fail with these arguments
	cpu := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	return state{time.Now(), cpu, memory.Mallocs, memory.TotalAlloc, contender.EmptyClaims()}
}

func (s state) since(earlier state) Result {
	return Result{
		Began: earlier.at.UnixNano(), Ended: s.at.UnixNano(), CPU: s.cpu - earlier.cpu,
		Mallocs: s.mallocs - earlier.mallocs, Bytes: s.bytes - earlier.bytes,
		EmptyClaims: s.empty - earlier.empty,
	}
}
