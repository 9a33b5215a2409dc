package publisher

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// The simulated processor decides 200 commands a second.
	capacity    = 200
	tick        = time.Second / capacity
	callersWait = 10 * time.Second
)

// simulation is a publisher's backlog, with processors that finish each fetch before they begin the next.
type simulation struct {
	backlog backlog
	rand    *rand.Rand
	// wait is how long the callers wait.
	wait time.Duration
	// perTransaction limits the commands of a transaction.
	perTransaction int
	// sentAt contains the times of all commands of each partition, and fetched the number that a processor has fetched.
	sentAt     [][]time.Time
	fetched    []int
	processors []*simulatedProcessor

	refused, inTime, late int
}

type simulatedProcessor struct {
	partitions []int
	isDown     bool
	// buffer contains the fetched commands. The first decided of them wait for the commit.
	buffer  []simulatedCommand
	decided int
}

type simulatedCommand struct{ partition, offset int }

func newSimulation(partitions, processors int) *simulation {
	s := &simulation{
		backlog:        backlog{queues: map[queueKey]*queue{}},
		rand:           rand.New(rand.NewPCG(1, 2)),
		wait:           callersWait,
		perTransaction: capacity * 4 / 10,
		sentAt:         make([][]time.Time, partitions),
		fetched:        make([]int, partitions),
	}
	for range processors {
		s.processors = append(s.processors, &simulatedProcessor{})
	}

	for partition := range partitions {
		owner := s.processors[partition%processors]
		owner.partitions = append(owner.partitions, partition)
	}

	return s
}

func keyOf(partition int) queueKey { return queueKey{"order", int32(partition)} }

func (s *simulation) publish(partition int) {
	s.backlog.stored(keyOf(partition), int64(len(s.sentAt[partition])))
	s.sentAt[partition] = append(s.sentAt[partition], time.Now())
}

// run offers commands at a multiple of the processors' capacity, at random times and to random partitions.
func (s *simulation) run(load float64, duration time.Duration) {
	var untilNext float64 // in ticks
	for range duration / tick {
		for ; load > 0 && untilNext < 1; untilNext += s.rand.ExpFloat64() / load / float64(len(s.processors)) {
			partition := s.rand.IntN(len(s.sentAt))
			if s.backlog.check(keyOf(partition), s.wait) == nil {
				s.publish(partition)
			} else {
				s.refused++
			}
		}

		untilNext--
		<-time.After(tick)
		for _, p := range s.processors {
			if !p.isDown {
				s.decideOne(p)
			}
		}
	}
}

func (s *simulation) decideOne(p *simulatedProcessor) {
	if len(p.buffer) == 0 {
		s.rand.Shuffle(len(p.partitions), func(i, j int) {
			p.partitions[i], p.partitions[j] = p.partitions[j], p.partitions[i]
		})
		for _, partition := range p.partitions {
			for ; s.fetched[partition] < len(s.sentAt[partition]); s.fetched[partition]++ {
				p.buffer = append(p.buffer, simulatedCommand{partition, s.fetched[partition]})
			}
		}
	}

	p.decided = min(p.decided+1, len(p.buffer))
	if p.decided < min(len(p.buffer), s.perTransaction) {
		return
	}

	for _, command := range p.buffer[:p.decided] {
		s.backlog.decided(keyOf(command.partition), int64(command.offset))
		if time.Since(s.sentAt[command.partition][command.offset]) <= s.wait {
			s.inTime++
		} else {
			s.late++
		}
	}

	p.buffer = p.buffer[p.decided:]
	p.decided = 0
}

// simulate runs a test for several numbers of partitions and processors.
func simulate(t *testing.T, test func(*testing.T, *simulation)) {
	for _, size := range []struct{ partitions, processors int }{{1, 1}, {2, 1}, {12, 1}, {2, 2}, {24, 3}} {
		t.Run(fmt.Sprintf("%d partitions in %d processors", size.partitions, size.processors), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newSimulation(size.partitions, size.processors)) })
		})
	}
}

func TestOverloadIsRefusedAndTheProcessorsStayBusy(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.run(3, 30*time.Second)
		require.Greater(t, s.inTime, len(s.processors)*capacity*30*9/10)

		s.run(0, time.Minute)
		require.Less(t, s.late, (s.refused+s.inTime+s.late)/100)

		for range 5_000 { // The old pace says nothing about these commands.
			require.NoError(t, s.backlog.check(keyOf(0), s.wait))
			s.publish(0)
		}
	})
}

// Commits can make a transaction take much longer than its commands, and the pace is then known later.
func TestOverloadIsNoticedDespiteLongTransactions(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.perTransaction = capacity * 12 / 10
		s.run(3, 30*time.Second)
		s.run(0, time.Minute)
		require.Less(t, s.late, (s.refused+s.inTime+s.late)/100)
	})
}

func TestSustainableLoadIsNeverRefused(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		s.wait = time.Second
		s.run(0.8, 5*time.Minute)
		require.Zero(t, s.refused)
	})
}

func TestATakeoverIsNoOverload(t *testing.T) {
	simulate(t, func(t *testing.T, s *simulation) {
		for _, outage := range []time.Duration{time.Second, 4 * time.Second, 11 * time.Second} {
			s.run(0.8, time.Minute)
			s.processors[0].isDown = true
			s.run(0.8, outage)
			s.processors[0].isDown = false
			s.run(0.8, time.Minute)
			require.Zero(t, s.refused, outage)
		}
	})
}

func TestOnlyCallersWhoWouldWaitInVainAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(2, 2)
		for range 40 * capacity { // Nobody waits for these commands.
			s.publish(0)
		}

		s.run(0, 10*time.Second)
		require.ErrorContains(t, s.backlog.check(keyOf(0), 25*time.Second), "could take 30s, but the sender waits 25s")
		require.NoError(t, cmp.Or(s.backlog.check(keyOf(0), 35*time.Second), s.backlog.check(keyOf(1), time.Second)))
	})
}
