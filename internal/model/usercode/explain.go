package usercode

import (
	"errors"
	"fmt"
	"path"
	"runtime"
	"strings"
)

// WithheldCause replaces the text of an error from which personal values cannot be removed.
const WithheldCause = "see the output of dev, because the error may contain personal data"

// Explain returns the message for a sender, followed by the cause of the failure. If err is a panic, it also adds the
// file and the line. cause is the text of err, from which the caller has removed personal values.
func Explain(message, cause string, err error) string {
	if recovered, ok := errors.AsType[*panicError](err); ok && recovered.location != "" {
		cause += " (panic at " + recovered.location + ")"
	}

	return message + ". Cause, which only dev shows: " + strings.ToValidUTF8(cause, "\uFFFD")
}

// panicLocation returns the place of the current panic, such as "ticket/ticket.go:40". The deferred function that has
// recovered the panic must call it directly.
func panicLocation() string {
	const ownFrames = 3 // runtime.Callers, this function, and the deferred function
	var callers [16]uintptr
	count := runtime.Callers(ownFrames, callers[:])
	frames := runtime.CallersFrames(callers[:count])
	for hasMore := count > 0; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		if !strings.HasPrefix(frame.Function, "runtime.") && !strings.HasPrefix(frame.Function, "internal/runtime/") {
			dir, file := path.Split(frame.File)
			return fmt.Sprintf("%s/%s:%d", path.Base(dir), file, frame.Line)
		}
	}

	return ""
}
