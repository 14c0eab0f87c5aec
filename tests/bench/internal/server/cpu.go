package server

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// tick is the unit of CPU times in /proc. It is the same on every Linux that Go supports.
const tick = time.Second / 100

// cpuTime returns the CPU time of all processes of the server: the postmaster, its running children
// and its finished children. ok is false if there is no /proc.
func cpuTime(postmaster int) (time.Duration, bool) {
	const tries = 10
	for range tries {
		before, ok := readStat(postmaster)
		if !ok {
			return 0, false
		}
		children, ok := childrenTime(postmaster)
		if !ok {
			return 0, false
		}
		// If a child finished meanwhile, it may have been counted twice or not at all.
		if after, ok := readStat(postmaster); ok && after.buried == before.buried {
			return time.Duration(before.own+before.buried)*tick + children, true
		}
	}
	return 0, false
}

// childrenTime returns the CPU time of the running children.
func childrenTime(postmaster int) (total time.Duration, ok bool) {
	entries, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return 0, false
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(filepath.Base(entry))
		if err != nil {
			continue
		}
		// readStat fails if the process has just ended.
		if child, ok := readStat(pid); ok && child.parent == postmaster {
			total += max(time.Duration(child.own)*tick, scheduled(entry))
		}
	}
	return total, true
}

// scheduled returns the exact CPU time of the main thread of a process, or zero if the kernel does
// not tell. Under a light load, a connection uses only a few ticks in a whole measurement.
func scheduled(dir string) time.Duration {
	line, _ := os.ReadFile(filepath.Join(dir, "schedstat"))
	first, _, _ := strings.Cut(string(line), " ")
	nanoseconds, _ := strconv.ParseInt(first, 10, 64)
	return time.Duration(nanoseconds)
}

// stat holds the CPU times of a line in /proc/PID/stat, in ticks. buried is the time of finished
// children.
type stat struct {
	parent      int
	own, buried int64
}

// Positions in the line, counted from the first field after the program name.
const (
	fieldParent = 1
	fieldUser   = 11
	fieldKernel = 12
	fieldBuried = 13 // user time of finished children; their kernel time follows
	fieldsUsed  = 15
)

func readStat(pid int) (stat, bool) {
	line, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return stat{}, false
	}
	// The program name may contain spaces and brackets. The last bracket ends it.
	fields := strings.Fields(string(line[bytes.LastIndexByte(line, ')')+1:]))
	if len(fields) < fieldsUsed {
		return stat{}, false
	}
	number := func(field int) int64 {
		n, _ := strconv.ParseInt(fields[field], 10, 64) // always a number
		return n
	}
	return stat{
		parent: int(number(fieldParent)),
		own:    number(fieldUser) + number(fieldKernel),
		buried: number(fieldBuried) + number(fieldBuried+1),
	}, true
}

// isPostmaster reports whether pid is a PostgreSQL process on this machine. The server may run on
// another one.
func isPostmaster(pid int) bool {
	name, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	// The name is postgres, or postmaster in older packages.
	return err == nil && strings.HasPrefix(string(name), "post")
}
