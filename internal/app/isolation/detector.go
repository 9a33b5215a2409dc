package isolation

import "time"

const (
	// settleTime is how long heartbeats are ignored after the first failure. At the beginning of a general outage, a
	// process that has just finished its probes still writes a heartbeat.
	settleTime = requestTimeout + time.Second
	// witnessLifetime is how long a changed heartbeat shows that another process works.
	witnessLifetime = 20 * time.Second
	// totalOutageTime is how long both servers must fail before the process counts as isolated without a witness.
	totalOutageTime = 10 * time.Second
)

// observation is the result of one round of probes.
type observation struct {
	// began and ended are the times before and after the round.
	began, ended time.Time
	// failed is true if any probe has failed, and allFailed if no server has responded at all.
	failed, allFailed bool
	// heartbeat was read before the probes. It is empty if it was not read. The order matters at the end of a general
	// outage: when another process has written its first heartbeat, the following probes succeed, too.
	heartbeat string
}

// detector decides from a sequence of observations whether the process is isolated. The zero value is ready to use.
type detector struct {
	// failingSince and allFailingSince are the ends of the first of consecutive rounds with such a failure, or zero.
	failingSince, allFailingSince time.Time
	// heartbeat is the last heartbeat that was read, and changedAt the last time at which it had changed.
	heartbeat string
	changedAt time.Time
}

func (d *detector) isFailing() bool { return !d.failingSince.IsZero() }

// observe records an observation, and reports whether the process is isolated.
func (d *detector) observe(o observation) (isIsolated bool) {
	if !o.failed {
		*d = detector{}
		return false
	}

	if !d.isFailing() {
		d.failingSince = o.ended
	}

	if !o.allFailed {
		d.allFailingSince = time.Time{}
	} else if d.allFailingSince.IsZero() {
		d.allFailingSince = o.ended
	}

	if o.heartbeat != "" && o.began.Sub(d.failingSince) >= settleTime {
		if d.heartbeat != "" && d.heartbeat != o.heartbeat {
			d.changedAt = o.ended
		}

		d.heartbeat = o.heartbeat
	}

	// A process without any server can do nothing, so it loses nothing by giving up in a general outage, too.
	hasNoServer := o.allFailed && o.ended.Sub(d.allFailingSince) >= totalOutageTime
	hasWitness := !d.changedAt.IsZero() && o.ended.Sub(d.changedAt) < witnessLifetime
	return hasNoServer || hasWitness
}
