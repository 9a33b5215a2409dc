package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// stallWarningDelay is how long a rebuild may make no progress before a warning is printed.
const stallWarningDelay = 20 * time.Second

// stallReporter tells the operator why a rebuild does not end. The zero value is ready to use.
type stallReporter struct {
	detector stallDetector
	// problem and isUnknown describe the last version that report has seen.
	problem   string
	isUnknown bool
}

// report prints each new problem of a version that is being built. The rebuild continues by itself when the cause has
// been removed, so a problem is no reason to stop waiting.
func (r *stallReporter) report(w io.Writer, version operator.ProjectionVersion, now time.Time) {
	if version.Problem != "" && version.Problem != r.problem {
		fmt.Fprintf(w, "%s: %s\n  Still waiting. `cqrsflow projection cancel %[1]s` cancels the rebuild.\n",
			version.Projection, oneLine(version.Problem))
	}
	if version.Unknown != "" && !r.isUnknown { // This reason can differ with each request.
		fmt.Fprintf(w, "%s: the progress is unknown: %s\n", version.Projection, oneLine(version.Unknown))
	}

	r.problem = version.Problem
	r.isUnknown = version.Unknown != ""
	if r.detector.observe(version, now) && version.Problem == "" {
		printStall(w, version.Projection)
	}
}

// stallDetector notices when a rebuild has stopped making progress. The zero value is ready to use.
type stallDetector struct {
	done         int64
	lastProgress time.Time
	reported     bool
}

// observe records the progress of a version that is being built. It returns true once for each period in which the
// version has had a builder and unprocessed records, but has made no progress for stallWarningDelay.
func (d *stallDetector) observe(version operator.ProjectionVersion, now time.Time) bool {
	shouldProgress := version.Members > 0 && version.Lag > 0
	if !shouldProgress || version.Done != d.done || d.lastProgress.IsZero() {
		*d = stallDetector{done: version.Done, lastProgress: now}
		return false
	}

	if d.reported || now.Sub(d.lastProgress) < stallWarningDelay {
		return false
	}

	d.reported = true
	return true
}

// printStall explains where to find the reason for a rebuild that makes no progress.
func printStall(w io.Writer, projection string) {
	fmt.Fprintf(w, "%s has made no progress for %v. No process reports a problem; see the log of the role "+
		"project.\n", projection, stallWarningDelay)
}
