// Package kafkagroup puts a consumer group of kafka.Receive through joins, leaves, kills, network
// outages and failing handlers. It runs on kfake in tests/examples, and on Kafka in tests/kafka.
package kafkagroup

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Partitions is the number of partitions that the topic must have.
const Partitions = 6

// SessionTimeout is that of all members. The brokers must allow it.
const SessionTimeout = time.Second

// Scenario describes a run.
type Scenario struct {
	Brokers  []string
	Topic    string // must be empty, and also names the group
	Balancer kgo.GroupBalancer
	Rounds   int  // each has every kind of step, in a random order
	Aborts   bool // the producer uses transactions, and aborts some
	// Other, if set, runs every second member with another client until ctx is done.
	Other func(ctx context.Context, m *Member)
}

// Run checks that every event takes effect once, in its partition's order, and that no lag remains.
// The seed selects the events, their failures and the steps, but not their timing. It is in the
// name of the subtest, and KAFKA_SEED selects another.
func (s Scenario) Run(t *testing.T) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("KAFKA_SEED"), "1"), 10, 64)
	require.NoError(t, err)
	t.Run(fmt.Sprintf("KAFKA_SEED=%d", seed), func(t *testing.T) {
		r := &run{Scenario: s, t: t, random: rand.New(rand.NewPCG(seed, 0)), db: rig.New(t)}
		r.db.Exec("CREATE TABLE effects (id bigserial, part int, number int)")
		r.producer = r.newProducer()
		defer r.stopAll()
		r.join()
		for range s.Rounds {
			r.round()
		}
		r.finish()
	})
}

// run is the state of a scenario.
type run struct {
	Scenario
	t        *testing.T
	random   *rand.Rand
	db       *rig.Rig
	producer *kgo.Client
	events

	members []*Member // all that have ever joined
	live    []*Member
	busy    atomic.Pointer[Member] // the last to begin an attempt
}

func (r *run) round() {
	steps := []func(){r.join, r.join, r.leave, r.kill, r.disconnect}
	r.random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		r.publish()
		// The step interrupts a group that is at work.
		calls := min(r.calls.Load()+5+r.random.Int64N(eventsPerStep/2), r.published)
		rig.Await(r.t, "progress", func() bool { return r.calls.Load() >= calls })
		step()
	}
}

func (r *run) join() {
	m := r.start(r.Other != nil && len(r.members)%2 == 1)
	r.t.Logf("%s joins", m.name)
}

// victim removes a member from the live ones, preferably one that has work. One always remains.
func (r *run) victim() *Member {
	if len(r.live) == 1 {
		r.join()
	}
	i := max(slices.Index(r.live, r.busy.Load()), 0)
	m := r.live[i]
	r.live = slices.Delete(r.live, i, i+1)
	return m
}

func (r *run) leave() {
	m := r.victim()
	r.t.Logf("%s leaves", m.name)
	m.stop()
}

// kill ends a member without a commit or a leave.
func (r *run) kill() {
	m := r.victim()
	r.t.Logf("%s is killed", m.name)
	m.setConnected(false)
	m.dead.Store(true)
	m.stop()
}

// disconnect cuts a member off until its session has expired. It keeps handling what it has
// fetched, while others take over its partitions.
func (r *run) disconnect() {
	m := r.victim()
	r.t.Logf("%s is disconnected", m.name)
	m.setConnected(false)
	rig.Pass(SessionTimeout * 3 / 2)
	m.setConnected(true)
	r.live = append(r.live, m)
}

// finish waits until the group has caught up, and checks the effects.
func (r *run) finish() {
	r.publish()
	ends, err := kadm.NewClient(r.producer).ListEndOffsets(r.t.Context(), r.Topic)
	require.NoError(r.t, cmp.Or(err, ends.Error()))
	end := 0
	ends.Each(func(o kadm.ListedOffset) { end += int(o.Offset) })
	rig.AwaitZero(r.t, "the commits", func() int {
		return end - kafkatest.Committed(r.t, r.producer, r.Topic)
	})
	r.stopAll()

	var effects [Partitions][]int
	for partition := range effects {
		require.NoError(r.t, r.db.DB.Table("effects").Where("part = ?", partition).
			Order("id").Pluck("number", &effects[partition]).Error)
	}
	require.Equal(r.t, r.want, effects)
	r.t.Logf("%d records, %d attempts", r.published, r.calls.Load())
	for _, m := range r.members {
		r.t.Logf("%s made %d attempts", m.name, m.calls.Load())
	}
}

// stopAll waits for all members. It reconnects the killed ones, which would otherwise try to commit
// until their time is up.
func (r *run) stopAll() {
	for _, m := range r.members {
		m.stop()
		m.setConnected(true)
	}
	for _, m := range r.members {
		rig.Wait(r.t, m.name+" returns", m.done)
	}
}
