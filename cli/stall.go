package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// stallWarningDelay is how long a rebuild may make no progress before a warning is printed.
const stallWarningDelay = 20 * time.Second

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
	fmt.Fprintf(w, "%s has made no progress for %v. The log of the role project has the reason.\n"+
		"  After a rollback, the usual reason is an event that only the newer release can read.\n",
		projection, stallWarningDelay)
}
