package trial

import (
	"fmt"
	"os"
	"runtime/pprof"
	"sync"
)

// profile writes a CPU profile of a task into the directory OUTBOX_PROFILES, if that is set.
func profile(task Task) (stop func(), err error) {
	dir := os.Getenv("OUTBOX_PROFILES")
	if dir == "" {
		return func() {}, nil
	}
	file, err := os.CreateTemp(dir, fmt.Sprintf("%s.%v.*.pprof", task.Contender, task.Role))
	if err != nil {
		return nil, err
	}
	return sync.OnceFunc(func() {
		pprof.StopCPUProfile()
		_ = file.Close()
	}), pprof.StartCPUProfile(file)
}
