package workload

import (
	"slices"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
)

// Contenders that many targets and rows of the summary name.
const (
	defaults, ours      = "outbox", "outbox-1000"
	scheduled           = "outbox-all"
	raw, rawMySQL       = "raw-lease", "raw-mysql"
	rawGORM             = "raw-gorm"
	byClaim, rawByClaim = "outbox-claim", "raw-gorm-claim"
	river, watermill    = "river-tuned", "watermill-tuned"
	plainGORM, plainPgx = "no-outbox-gorm", "no-outbox-pgx"
)

func ref(name, contender, key string) report.Ref {
	return report.Ref{Case: name, Contender: contender, Key: key}
}

func rate(name, contender string) report.Ref { return ref(name, contender, Rate) }

// Targets returns the targets of this library. They are ratios within one run where possible. The
// report omits targets whose contenders were not measured.
func Targets() []report.Target {
	return slices.Concat([]report.Target{
		{
			Name: "A8: tx/s with a message ÷ without", Top: rate("A8", "outbox"), Bottom: rate("A8", "no-outbox-gorm"),
			Floor: 0.65, Aim: 0.78,
		},
		{
			Name: "A32: tx/s with a message ÷ without", Top: rate("A32", "outbox"),
			Bottom: rate("A32", "no-outbox-gorm"), Floor: 0.52, Aim: 0.75,
		},
		{
			Name: "A8: wake-up on ÷ off", Top: rate("A8", "outbox-wake"), Bottom: rate("A8", "outbox"), Floor: 0.92,
			Aim: 0.98,
		},
		{
			Name: "A32: wake-up on ÷ off", Top: rate("A32", "outbox-wake"), Bottom: rate("A32", "outbox"), Floor: 0.92,
			Aim: 0.98,
		},
		{Name: "B: EnqueueAll ÷ raw-lease", Top: rate("B", "outbox"), Bottom: rate("B", raw), Floor: 0.40, Aim: 0.65},
		{Name: "C1: ÷ raw-lease", Top: rate("C1", ours), Bottom: rate("C1", raw), Floor: 0.70, Aim: 0.95},
		{Name: "C1: ÷ river-tuned", Top: rate("C1", ours), Bottom: rate("C1", river), Floor: 3.3, Aim: 5},
		{
			Name: "C1 with keys: ÷ raw-lease", Top: rate("C1", "outbox-keys"), Bottom: rate("C1", raw), Floor: 0.50,
			Aim: 0.65,
		},
		{
			Name: "C1 with the defaults: ÷ river-tuned", Top: rate("C1", "outbox"), Bottom: rate("C1", river),
			Floor: 1.5, Aim: 3,
		},
		{Name: "C2: ÷ raw-lease with as many", Top: rate("C2", ours), Bottom: rate("C2", raw), Floor: 0.65, Aim: 0.9},
		{Name: "C4: ÷ raw-lease with as many", Top: rate("C4", ours), Bottom: rate("C4", raw), Floor: 0.65, Aim: 0.9},
		{Name: "D20ms: ÷ the ideal 5,000/s", Top: rate("D20ms", ours), Scale: 1.0 / 5000, Floor: 0.95, Aim: 0.98},
		{Name: "D1ms: ÷ raw-lease", Top: rate("D1ms", ours), Bottom: rate("D1ms", raw), Floor: 0.55, Aim: 0.95},
		{Name: "E, wake-up on: p50 in ms", Top: ref("E", "outbox-wake", P50), AtMost: true, Floor: 2, Aim: 1},
		{Name: "E, wake-up on: p99 in ms", Top: ref("E", "outbox-wake", P99), AtMost: true, Floor: 10, Aim: 4},
		{Name: "E, wake-up on: worst in ms", Top: ref("E", "outbox-wake", Worst), AtMost: true, Floor: 50, Aim: 25},
		{Name: "E, polling every 1 s: p99 in ms", Top: ref("E", "outbox", P99), AtMost: true, Floor: 1050},
		{Name: "F-sent ÷ F-plain", Top: rate("F-sent", ours), Bottom: rate("F-plain", ours), Floor: 0.85, Aim: 0.95},
		{
			Name: "F-future ÷ F-plain", Top: rate("F-future", ours), Bottom: rate("F-plain", ours), Floor: 0.85,
			Aim: 0.95,
		},
		{Name: "F-other ÷ F-plain", Top: rate("F-other", ours), Bottom: rate("F-plain", ours), Floor: 0.85, Aim: 0.95},
		{Name: "K: ÷ raw-gorm-claim", Top: rate("K", byClaim), Bottom: rate("K", rawByClaim), Floor: 0.45, Aim: 0.6},
		{Name: "X: second round ÷ first", Top: ref("X", ours, SecondFirst), Floor: 0.8, Aim: 0.95},
		{Name: "X: last tenth ÷ first", Top: ref("X", ours, LastFirst), Floor: 0.8, Aim: 0.95},
		{Name: "G1: statements/s", Top: ref("G1", "outbox", StatementsS), AtMost: true, Floor: 2, Aim: 1},
		{Name: "G20: statements/s", Top: ref("G20", "outbox", StatementsS), AtMost: true, Floor: 2, Aim: 1},
		{Name: "C1: WAL bytes per message", Top: ref("C1", ours, WAL), AtMost: true, Floor: 700, Aim: 500},
		{
			Name: "C1: client CPU ÷ raw-lease's", Top: ref("C1", ours, ClientCPU), Bottom: ref("C1", raw, ClientCPU),
			AtMost: true, Floor: 4, Aim: 2,
		},
	}, walkTargets, deleteTargets, appTargets)
}

// appTargets are those of an application that enqueues and delivers with the defaults.
var appTargets = []report.Target{
	{Name: "P: Run ÷ the ideal", Top: ref("P", defaults, OfIdeal), Floor: 0.95},
	{Name: "P: ProcessAll ÷ the ideal", Top: ref("P", scheduled, OfIdeal), Floor: 0.95},
	{Name: "C1: ProcessAll ÷ Run", Top: rate("C1", scheduled), Bottom: rate("C1", defaults), Floor: 0.9},
	{Name: "L200: p50 in ms", Top: ref("L200", defaults, P50), AtMost: true, Floor: 5},
	{Name: "L200: p99 in ms", Top: ref("L200", defaults, P99), AtMost: true, Floor: 20},
	{
		// This library stores provider IDs, which alone costs the hand-written queue 30%.
		Name: "mysql-C1: ÷ raw-mysql-ids", Top: rate("mysql-C1", defaults),
		Bottom: rate("mysql-C1", "raw-mysql-ids"), Floor: 0.7,
	},
}

// walkTargets compare the claims that walk over ordering keys or tenants with the plain one.
var walkTargets = []report.Target{
	{
		Name: "C1 with 10 ordering keys ÷ without", Top: rate("C1", "outbox-order-10"), Bottom: rate("C1", ours),
		Floor: 0.7,
	},
	{
		Name: "C1 with 10,000 ordering keys ÷ without", Top: rate("C1", "outbox-order-10000"),
		Bottom: rate("C1", ours), Floor: 0.7,
	},
	{Name: "C1 fair, 1 tenant ÷ plain", Top: rate("C1", "outbox-fair-1"), Bottom: rate("C1", ours), Floor: 0.9},
	{
		Name: "C1 fair, 10,000 tenants ÷ plain", Top: rate("C1", "outbox-fair-10000"), Bottom: rate("C1", ours),
		Floor: 0.7,
	},
	{
		Name: "X with 10 ordering keys ÷ without", Top: ref("X", "outbox-order-10", First),
		Bottom: ref("X", ours, First), Floor: 0.5,
	},
	{
		Name: "X with 10,000 ordering keys ÷ without", Top: ref("X", "outbox-order-10000", First),
		Bottom: ref("X", ours, First), Floor: 0.5,
	},
	{Name: "X fair: second round ÷ first", Top: ref("X", "outbox-fair-1", SecondFirst), Floor: 0.75},
}

// deleteTargets are those of an outbox that does not keep sent records.
var deleteTargets = []report.Target{
	{
		Name: "C1: sent records deleted ÷ kept", Top: rate("C1", "outbox-delete"), Bottom: rate("C1", ours),
		Floor: 1.2,
	},
	{
		Name: "C1: sent records deleted ÷ raw-hot", Top: rate("C1", "outbox-delete"), Bottom: rate("C1", "raw-hot"),
		Floor: 0.5, Aim: 0.75,
	},
}
