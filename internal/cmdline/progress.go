package cmdline

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/term"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// refreshInterval is the time between two redraws of the bars.
const refreshInterval = 150 * time.Millisecond

// keepRunning is the argument of mpb.Bar.SetTotal that does not complete the bar.
const keepRunning = false

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := terminal.Unwrap(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Display shows progress bars on a writer. Text that is written to the Display appears above the bars, so logs must
// be written to it. If the output is not a terminal, it shows no bars. It is safe for concurrent use.
type Display struct {
	out       io.Writer
	showsBars bool

	mu struct {
		sync.Mutex
		// bars draws all bars. It is nil while there are none.
		bars *mpb.Progress
		// active is the number of bars that have not ended.
		active int
	}
}

// NewDisplay returns a display on w, normally os.Stderr. It shows bars only if w is a terminal.
func NewDisplay(w io.Writer) *Display { return newDisplay(w, IsTerminal(w)) }

func newDisplay(w io.Writer, showsBars bool) *Display { return &Display{out: w, showsBars: showsBars} }

// ShowsBars reports whether the bars are visible.
func (d *Display) ShowsBars() bool { return d.showsBars }

// Write writes above the bars.
func (d *Display) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.bars != nil {
		if n, err := terminal.Escaping(d.mu.bars).Write(p); err == nil {
			return n, nil
		}
	}

	return d.out.Write(p)
}

// Bar adds a bar; total can be 0 if it is not known yet. The caller must end the bar with Done or Abandon.
func (d *Display) Bar(name string, total int64) *Bar {
	b := &Bar{display: d}
	if !d.showsBars {
		return b
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.bars == nil {
		out := terminal.Unwrap(d.out) // Bars move the cursor.
		d.mu.bars = mpb.New(mpb.WithOutput(out), mpb.WithAutoRefresh(), mpb.WithRefreshRate(refreshInterval))
	}

	d.mu.active++
	start := time.Now()
	b.bar = d.mu.bars.New(0, mpb.BarStyle().Lbound("[").Filler("█").Tip("█").Padding("░").Rbound("]"),
		mpb.PrependDecorators(decor.Name(name+" ", decor.WCSyncSpaceR), decor.Any(formatCounter, decor.WCSyncSpace)),
		mpb.AppendDecorators(decor.Any(func(s decor.Statistics) string { return formatRate(s, time.Since(start)) })))
	b.bar.SetTotal(total, keepRunning)
	return b
}

// removeBar records that a bar has ended. After the last bar, it stops drawing, so that further output goes directly to
// the writer.
func (d *Display) removeBar() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.active--
	if d.mu.active == 0 {
		d.mu.bars.Wait()
		d.mu.bars = nil
	}
}

// Bar is a progress bar. Its methods do nothing if the display does not show bars.
type Bar struct {
	display *Display
	bar     *mpb.Bar
	once    sync.Once
}

// Add increases the progress by n.
func (b *Bar) Add(n int) {
	if b.bar != nil {
		b.bar.IncrBy(n)
	}
}

// Set sets the progress and the total.
func (b *Bar) Set(done, total int64) {
	if b.bar != nil {
		b.bar.SetTotal(total, keepRunning)
		b.bar.SetCurrent(done)
	}
}

// Done completes the bar.
func (b *Bar) Done() {
	if b.bar == nil {
		return
	}

	b.once.Do(func() {
		b.bar.SetTotal(-1, true) // Take the current progress as the total, and complete the bar.
		b.display.removeBar()
	})
}

// Abandon ends the bar at its current progress. After Done it does nothing, so it can be deferred.
func (b *Bar) Abandon() {
	if b.bar == nil {
		return
	}

	b.once.Do(func() {
		b.bar.Abort(false) // Leave the bar on the screen.
		b.display.removeBar()
	})
}

// formatCounter returns the text before the bar, such as "1,200 / 5,000".
func formatCounter(s decor.Statistics) string {
	if s.Total <= 0 {
		return Count(s.Current)
	}

	return Count(s.Current) + " / " + Count(s.Total)
}

// formatRate returns the text after the bar, such as " 43 %  12,345/s  8s left".
func formatRate(stats decor.Statistics, elapsed time.Duration) string {
	const minSeconds = 0.001 // avoids a division by zero
	rate := float64(stats.Current) / max(elapsed.Seconds(), minSeconds)
	text := fmt.Sprintf("  %s/s", Count(int64(rate)))
	if stats.Total > 0 {
		text = fmt.Sprintf(" %3d %%%s", stats.Current*100/stats.Total, text)
	}

	switch {
	case stats.Completed || stats.Aborted:
		text += fmt.Sprintf("  in %v", elapsed.Round(100*time.Millisecond))
	case stats.Total > 0 && rate > 0:
		left := time.Duration(float64(stats.Total-stats.Current) / rate * float64(time.Second))
		text += fmt.Sprintf("  %v left", left.Round(time.Second))
	}

	return text
}

// Count formats a number with commas between thousands.
func Count(n int64) string { return message.NewPrinter(language.English).Sprint(n) }
