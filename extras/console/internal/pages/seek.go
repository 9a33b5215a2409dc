package pages

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// seekData is the data of the page that moves a consumer.
type seekData struct {
	Consumer *consumer
	To       string
	All      bool
	// Plan is nil before the form is sent, and if there can be no plan for the target.
	Plan    *operator.SeekPlan
	Problem *api.Problem
	// Unlisted is the number of moves that a result omits.
	Unlisted int
}

// seekReport is the result of a seek.
type seekReport struct {
	Consumer, To string
	Plan         operator.SeekPlan
	// Moves is the number of moves, of which Plan may have only the first.
	Moves int
}

// seek shows the form that moves a consumer, or the result that the address names. For a POST, it also shows the plan.
// Only the form below the plan has the field "confirm", with which the API executes exactly that plan.
func (c *call) seek() error {
	found, err := c.findConsumer()
	if err != nil {
		return err
	}

	data := &seekData{Consumer: found, To: c.r.PostForm.Get("to"), All: c.isTicked("all")}
	result := page{Title: "Seek " + found.Name, Active: "consumers", Data: data}
	switch {
	case c.r.Method == http.MethodPost:
		if c.r.PostForm.Get("confirm") == "" {
			err = c.requestSeek(data)
		} else if err = c.executeSeek(data); err == nil {
			return nil
		}

		if errors.As(err, &data.Problem) {
			result.Status = pageStatus(data.Problem)
		} else if err != nil {
			return err
		}
	case c.r.URL.Query().Has("result"):
		saved := c.savedReport().Seek
		if saved == nil || saved.Consumer != found.Name {
			return c.renderLostReport()
		}

		data.To = saved.To
		data.Plan = &saved.Plan
		data.Unlisted = saved.Moves - len(saved.Plan.Moves)
	}

	return c.render("seek", result)
}

// executeSeek executes the plan that the form confirms. It has responded unless it returns an error.
func (c *call) executeSeek(data *seekData) error {
	return c.perform(action{}, func() (string, error) {
		if err := c.requestSeek(data); err != nil {
			return "", err
		}

		saved := &seekReport{Consumer: data.Consumer.Name, To: data.To, Plan: *data.Plan, Moves: len(data.Plan.Moves)}
		saved.Plan.Rejected = nil // It can be long, and only a plan shows it.
		return saveReport(c, data.Consumer.Path()+"/seek", report{Seek: saved}, &saved.Plan.Moves), nil
	})
}

// requestSeek sets the plan, and executes it if the form confirms it. If the API refuses that, the error says why, and
// the plan is a new one.
func (c *call) requestSeek(data *seekData) error {
	target, err := c.seekTarget(strings.TrimSpace(data.To))
	if err != nil {
		return err
	}

	planning := operator.SeekRequest{Consumer: data.Consumer.Name, To: target, All: data.All}
	request := planning
	if request.Confirm = c.r.PostForm.Get("confirm"); request.Confirm != "" {
		request.Yes = true
		request.RepeatRejected = c.r.PostForm.Get("repeatRejected")
	}

	plan, err := callVerb(c, operatorapi.Seek, request)
	if err == nil {
		data.Plan = &plan
	} else if request.Yes && ignoreRejection(err) == nil {
		if plan, err := callVerb(c, operatorapi.Seek, planning); err == nil {
			data.Plan = &plan
		}
	}

	return err
}

// seekTarget returns the API's form of a target. It reads a time in the page's zone.
func (c *call) seekTarget(text string) (string, error) {
	if slices.Contains([]string{"start", "end", "committed"}, text) || strings.Contains(text, "=") {
		return text, nil
	}

	at, err := c.zone.start(text)
	if err != nil {
		return "", invalidField("to", "must be start, end, or a time such as 2026-01-31 09:00")
	}
	if at.After(c.cfg.Now()) {
		return "", invalidField("to", "is in the future; to skip all records, enter end")
	}

	return at.Format(time.RFC3339Nano), nil
}
