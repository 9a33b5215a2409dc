package api

import (
	"encoding/json"
	"maps"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
)

// Problem is the body of an error response (RFC 9457), from any server of cqrsflow. It implements error, so handlers
// can return it.
type Problem struct {
	Type     string             `json:"type" doc:"URI reference to a description of this kind of problem." format:"uri-reference"`
	Title    string             `json:"title" doc:"A short name for the kind of problem."`
	Status   int                `json:"status" doc:"The HTTP status code."`
	Detail   string             `json:"detail,omitempty" doc:"What went wrong with this request."`
	Instance string             `json:"instance,omitempty" doc:"The path of the request." format:"uri-reference"`
	Code     string             `json:"code" doc:"Stable name of the problem, in snake_case."`
	TraceID  string             `json:"traceId,omitempty" doc:"Identifies the request in logs and traces."`
	Errors   []event.FieldError `json:"errors,omitempty" doc:"The invalid fields or parameters."`

	CommandID string          `json:"commandId,omitempty" doc:"ID of the command."`
	Outcome   string          `json:"outcome,omitempty" doc:"The command's outcome." enum:"rejected,conflict,denied,invalid"`
	Version   *int64          `json:"version,omitempty" doc:"Version of the aggregate when the command was decided. It is 0 if the aggregate does not exist, and absent if the caller may not read the aggregate."`
	State     json.RawMessage `json:"state,omitempty" doc:"State of the aggregate when the command was decided. It is null if the aggregate does not exist, if the caller may not read the aggregate, and with Prefer: return=minimal. A large state is read from the history, as for an accepted command."`

	StateOmitted bool `json:"stateOmitted,omitempty" doc:"True if the state is null because the states of a batch exceed 16 MiB. The last line of each stream still has its state."`

	EarlierAttempts string `json:"earlierAttempts,omitempty" enum:"unknown" doc:"They may have succeeded; keep the key."`

	Streams  []StreamState `json:"streams,omitempty" doc:"The unchanged states of the other streams of a rejected transaction; only with Prefer: return=all-states. Streams that the caller may not read are omitted."`
	Sent     *Sent         `json:"sent,omitempty" doc:"The command itself. Present only if the outcome is requested by the command's ID."`
	Accepted *Accepted     `json:"accepted,omitempty" doc:"The response to the original command, if it was accepted. The problem then belongs to a command that followed while the caller waited (Cqrs-Await)."`

	// header contains additional headers of the response. See With.
	header http.Header
	// cause appears only in logs.
	cause error
	// isAboutKey is true if the idempotency key itself is refused, so that no command with it can have been accepted.
	isAboutKey bool
}

// ProblemContentType is the content type of a problem.
const ProblemContentType = "application/problem+json"

// NewProblem returns a Problem for a code in ProblemKinds. Any other code results in an internal error.
func NewProblem(code, detail string, errs ...event.FieldError) *Problem {
	for _, kind := range ProblemKinds {
		if kind.Code == code {
			return CustomProblem(kind.Status, code, kind.Title, detail, errs...)
		}
	}

	return NewProblem(CodeInternal, "")
}

// CustomProblem returns a Problem with any code. Its type is a link to the description of that code in /docs.
func CustomProblem(status int, code, title, detail string, errs ...event.FieldError) *Problem {
	return &Problem{
		Type:   "/docs#problem-" + code,
		Title:  title,
		Status: status,
		Code:   code,
		Detail: detail,
		Errors: errs,
	}
}

// Malformed returns a 400 for an invalid header, parameter or part of the path. The field parameter is its name.
func Malformed(field, message string) *Problem {
	return NewProblem(CodeMalformed, field+": "+message, event.FieldError{Field: field, Message: message})
}

// MalformedKey is like Malformed, for an idempotency key with which no request is ever accepted.
func MalformedKey(field, message string) *Problem {
	problem := Malformed(field, message)
	problem.isAboutKey = true
	return problem
}

// Unauthenticated returns the 401 for a request that lacks a valid token. The cause may be nil. If it has an
// authn.Reason, the problem tells the caller that reason.
func Unauthenticated(cause error) *Problem {
	return NewProblem(CodeUnauthenticated, authn.Explain(cause, "This needs a valid access token.")).
		With("WWW-Authenticate", "Bearer").Because(cause)
}

// CrossOrigin returns the 403 for a request from a page of an untrusted site.
func CrossOrigin() *Problem {
	return NewProblem(CodeCrossOrigin, "The request comes from a page of another site.")
}

// Unavailable returns the 503 for a request that can be retried after a second.
func Unavailable(detail string) *Problem {
	return NewProblem(CodeUnavailable, detail).With("Retry-After", "1")
}

// InternalError returns the 500 for an error that the caller cannot fix. It reveals no details.
func InternalError() *Problem { return NewProblem(CodeInternal, "Something went wrong in the server.") }

// Error returns the code, the detail and the cause, for logs.
func (p *Problem) Error() string {
	if p.cause != nil {
		return p.Code + ": " + p.Detail + ": " + p.cause.Error()
	}

	return p.Code + ": " + p.Detail
}

// Unwrap returns the cause, if there is one.
func (p *Problem) Unwrap() error { return p.cause }

// With returns a copy of the problem whose response has a header.
func (p *Problem) With(header, value string) *Problem {
	changed := *p
	changed.header = http.Header{}
	maps.Copy(changed.header, p.header)
	changed.header.Set(header, value)
	return &changed
}

// Because returns a copy of the problem with a cause, which is logged, but not sent to the caller.
func (p *Problem) Because(cause error) *Problem {
	changed := *p
	changed.cause = cause
	return &changed
}

// Write sends the problem as the response. Nothing may have been written to w before.
func (p *Problem) Write(w http.ResponseWriter, r *http.Request, traceID string) {
	sent := *p
	sent.TraceID = traceID
	sent.Instance = r.URL.EscapedPath()
	if MayBeRetry(r) {
		sent.NoteEarlierAttempts()
	}

	body, err := json.Marshal(&sent)
	if err != nil { // Only a state that is not JSON can cause this.
		InternalError().Write(w, r, traceID)
		return
	}

	sent.writeHeader(w, ProblemContentType)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has disconnected
}

func (p *Problem) writeHeader(w http.ResponseWriter, contentType string) {
	h := w.Header()
	maps.Copy(h, p.header)
	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(p.Status)
}
