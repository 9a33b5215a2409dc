// Package pace measures how fast a queue advances, so that work which would wait too long can be refused at once.
//
// The rate of a queue shows the capacity of its server only while work is waiting. So time is divided into laps, and
// the owner of the queue reports for each lap how many items a busy server has finished. The estimate is the median of
// the last five laps, unless both of the last two were slower. A single pause, such as a failover, therefore does not
// look like a slow server.
package pace

import (
	"slices"
	"time"
)

const (
	// Lap is the shortest duration of a lap.
	Lap = 750 * time.Millisecond
	// maxLap is the duration after which the earlier laps no longer describe the server, because it was idle or down.
	maxLap = 5 * time.Second
)

// Meter measures one queue. The zero value is ready to use. It is not safe for concurrent use.
type Meter struct {
	lapStart time.Time
	// perItem contains the time for each item in the last laps, newest first. It is 0 if the server was not busy.
	perItem  [5]time.Duration
	estimate time.Duration
}

// IsLapOver reports whether EndLap is due. Call it just before an item is counted as finished. If items finish in
// bursts, a lap then consists of whole bursts.
func (m *Meter) IsLapOver() bool { return time.Since(m.lapStart) >= Lap }

// EndLap begins the next lap. finished is the number of items of the last one, or 0 if the server was not always busy.
func (m *Meter) EndLap(finished float64) {
	took := time.Since(m.lapStart)
	if took > maxLap {
		*m = Meter{lapStart: time.Now()}
		return
	}

	m.lapStart = time.Now()
	copy(m.perItem[1:], m.perItem[:])
	m.perItem[0] = 0
	if finished > 0 {
		m.perItem[0] = time.Duration(float64(took) / finished)
	}

	sorted := m.perItem
	slices.Sort(sorted[:])
	m.estimate = max(sorted[len(sorted)/2], min(m.perItem[0], m.perItem[1]))
}

// PerItem returns how long each waiting item delays a new one. It is 0 unless the server has recently been busy.
func (m *Meter) PerItem() time.Duration {
	if m.estimate == 0 || time.Since(m.lapStart) > maxLap {
		return 0
	}

	return m.estimate
}
