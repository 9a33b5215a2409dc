package ops

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// profile serves the profiles for `go tool pprof` at the same paths as net/http/pprof. Importing that package would
// also register the profiles on http.DefaultServeMux, which the application may serve to the public.
func profile(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	switch {
	case name == "":
		for _, p := range pprof.Profiles() {
			fmt.Fprintln(w, p.Name())
		}

		fmt.Fprintln(w, "profile?seconds=30\ntrace?seconds=1")
	case name == "profile":
		record(w, r, "30", pprof.StartCPUProfile, pprof.StopCPUProfile)
	case name == "trace":
		record(w, r, "1", trace.Start, trace.Stop)
	case pprof.Lookup(name) == nil:
		Problem(w, http.StatusNotFound, "not_found", "there is no such profile; /debug/pprof/ lists them")
	default:
		if name == "heap" && r.FormValue("gc") == "1" { // otherwise the profile dates from the last garbage collection
			runtime.GC()
		}

		debug, _ := strconv.Atoi(r.FormValue("debug")) // without it, the format is binary
		_ = pprof.Lookup(name).WriteTo(w, debug)       // fails only if the client has disconnected
	}
}

// record responds with a CPU profile or an execution trace, which it records by calling start and stop. The "seconds"
// parameter of the request sets the duration. Without that parameter, defaultSeconds applies.
func record(w http.ResponseWriter, r *http.Request, defaultSeconds string, start func(io.Writer) error, stop func()) {
	seconds, err := strconv.ParseUint(cmp.Or(r.FormValue("seconds"), defaultSeconds), 10, 16)
	if err != nil {
		Problem(w, http.StatusBadRequest, "malformed_request", "seconds must be a whole number")
		return
	}

	// The recording may outlast the server's write timeout, so remove the deadline. An error means that there is none.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	if err := start(w); err != nil {
		Problem(w, http.StatusConflict, "unavailable", err.Error())
		return
	}
	defer stop()
	_ = backoff.Sleep(r.Context(), time.Duration(seconds)*time.Second)
}
