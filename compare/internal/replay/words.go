package replay

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/compare/internal/stats"
)

// The functions below format numbers, times and findings for the table and the page.

// count formats a number with commas between thousands.
func count(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}

	return s
}

func percent(v float64) string {
	switch {
	case v == 0:
		return "0 %"
	case math.Abs(v) < 0.0001:
		return fmt.Sprintf("%.2g %%", 100*v)
	}

	return fmt.Sprintf("%.2f %%", 100*v)
}

// digits formats a number with four significant digits, and without an exponent.
func digits(v float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 4, 64), 64) // it was just formatted
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

func signedPercent(v float64) string {
	if s := percent(v); v > 0 {
		return "+" + s
	}

	return strings.Replace(percent(v), "-", "−", 1)
}

// amount formats a value of the metric, with commas between thousands, at most two decimals, and its unit.
func (e *Effect) amount(v float64) string {
	var s string
	switch {
	case e.Rate:
		s = percent(v)
	case v == math.Trunc(v) && math.Abs(v) < 1e15:
		s = count(int64(v))
	case math.Abs(v) < 1e15:
		whole, part := math.Modf(math.Abs(math.Round(v*100) / 100))
		s = count(int64(whole)) + strconv.FormatFloat(part, 'f', 2, 64)[1:]
		if v < 0 {
			s = "-" + s
		}
	default:
		s = fmt.Sprintf("%.6g", v)
	}

	if e.Unit != "" && !e.Rate {
		s += " " + e.Unit
	}

	return strings.Replace(s, "-", "−", 1)
}

// change formats a difference with its sign. Differences of rates are in percentage points.
func (e *Effect) change(v float64) string {
	s := e.amount(v)
	if e.Rate {
		s = strings.TrimSuffix(s, " %") + " pp"
	}
	if v > 0 {
		s = "+" + s
	}

	return s
}

// interval formats the interval of the difference, or explains why there is none. The interval has no width if the
// difference is the same in all streams, which includes zero.
func (e *Effect) interval() string {
	if e.Note != "" {
		return e.Note
	}
	if e.Difference.Low == e.Difference.High {
		return "the same in all streams"
	}

	return e.change(e.Difference.Low) + " to " + e.change(e.Difference.High)
}

func (e *Effect) relative() string {
	if e.Relative == nil {
		return "–"
	}

	return signedPercent(e.Relative.Value)
}

func times(v float64) string { return fmt.Sprintf("%.2f×", v) }

func timesInterval(i stats.Interval) string {
	if i.Value == 0 {
		return "–"
	}

	return fmt.Sprintf("%.2f× (%.2f to %.2f)", i.Value, i.Low, i.High)
}

func nanoseconds(v float64) string {
	switch d := time.Duration(v); {
	case d < time.Microsecond:
		return fmt.Sprintf("%.0f ns", v)
	case d < time.Millisecond:
		return fmt.Sprintf("%.2f µs", v/1e3)
	case d < time.Second:
		return fmt.Sprintf("%.2f ms", v/1e6)
	}

	return fmt.Sprintf("%.2f s", v/1e9)
}

func clock(t *time.Time) string {
	if t == nil {
		return ""
	}

	return t.UTC().Format("2006-01-02 15:04:05Z")
}

// kinds has the names of the kinds of differences.
var kinds = map[string]string{
	KindRejects: "accepted → rejected",
	KindAccepts: "rejected → accepted",
	KindEvents:  "different events",
	KindCode:    "different rejection",
	KindPanic:   "panicked",
	KindStuck:   "did not finish",
}

// reasons explains why commands were not compared.
var reasons = map[string]string{
	"repeated":            "repeats, which got the first answer again",
	"conflict":            "refused, because the stream was not at the expected version",
	"denied":              "denied",
	"invalid":             "invalid",
	"without_outcome":     "not decided yet, or the outcome has expired",
	"without_events":      "some of their events are missing",
	"unreadable":          "no longer decodable",
	"not_unique":          "rejected by a unique constraint, which is not replayed",
	"stream_undecodable":  "on streams with events that cannot be decoded",
	"version_left_behind": "skipped, because a variant did not finish an earlier decision",
}

func reason(key string) string {
	if s, ok := reasons[key]; ok {
		return s
	}

	return key
}

// short returns event types without their packages.
func short(typ string) string {
	parts := strings.Split(typ, " + ")
	for i, p := range parts {
		if k := strings.LastIndexByte(p, '.'); k >= 0 {
			parts[i] = p[k+1:]
		}
	}

	return strings.Join(parts, " + ")
}

// judged returns the sentence that must come first: whether the report can be relied on.
func (r *Report) judged() string {
	switch d := &r.Determinism; {
	case d.Differ > 0:
		return fmt.Sprintf("%s is NOT deterministic: in the replay, %s of the %s decisions that it made live came "+
			"out differently. Nothing below can be relied on. "+
			"If another variant was the default at that time, name it with --served, or use --from to compare only "+
			"commands decided since the change.",
			r.Control, count(d.Differ), count(d.Checked))
	case !r.Deterministic:
		return fmt.Sprintf("%s is NOT deterministic: %s decisions came out differently when they were repeated. "+
			"Nothing below can be relied on.",
			r.Control, count(r.Versions[control].Nondeterministic))
	case r.Commands == 0:
		return "There were no commands to compare."
	case d.Checked == 0:
		return fmt.Sprintf(
			"%s did not serve live, so its determinism could only be checked by repeating some decisions.", r.Control)
	}

	return fmt.Sprintf("%s is deterministic: all %s decisions that it made live came out the same in the replay.",
		r.Control, count(r.Determinism.Checked))
}

// warnings returns what else a reader must know before the numbers.
func (r *Report) warnings() (out []string) {
	for i := range r.Versions {
		v := &r.Versions[i]
		if v.Panics > 0 {
			out = append(out,
				fmt.Sprintf("%s panicked on %s commands; they count as rejected.", v.Name, count(v.Panics)))
		}

		if v.Stuck > 0 {
			out = append(out,
				fmt.Sprintf("%s did not finish a decision in time, and was excluded from then on. %s commands were "+
					"not compared.",
					v.Name, count(r.Skipped["version_left_behind"])))
		}

		if v.Nondeterministic > 0 && i == candidate {
			out = append(out,
				fmt.Sprintf("%s is NOT deterministic: %s decisions came out differently when they were repeated.",
					v.Name, count(v.Nondeterministic)))
		}
	}

	if r.Range.Expired > 0 {
		s := fmt.Sprintf("Only %s of the commands that led to events in the range still exist; %s have expired",
			percent(r.Range.Covered), count(r.Range.Expired))
		if r.Range.Since != nil {
			s += ". The commands are complete since " + clock(r.Range.Since)
		}

		out = append(out, s+".")
	}

	if r.Range.Lost > 0 {
		out = append(out,
			fmt.Sprintf(
				"%s of the expired commands were lost with their topic. Only commands decided since then are "+
					"compared.", count(r.Range.Lost)))
	}

	return out
}
