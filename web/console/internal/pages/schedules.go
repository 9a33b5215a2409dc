package pages

import (
	"net/http"
	"net/url"
	"time"
)

// schedulesPath is the API's path of the schedules.
const schedulesPath = "/v1/pipeline/schedules"

// scheduleList is the API's response to a GET of schedulesPath.
type scheduleList struct {
	Items []struct {
		Name, Cron, Location, State, Error, Owner string
		Next, LastSuccess, RetryAt                time.Time
		Attempts                                  int
	}
}

// schedules shows the state of each schedule, with the forms to run it and to skip an occurrence.
func (c *call) schedules() error {
	var list scheduleList
	if err := c.get(schedulesPath, &list); err != nil {
		return err
	}

	return c.render("schedules", page{Title: "Schedules", Active: "schedules", Live: liveInterval, Data: list.Items})
}

// changeSchedule runs a schedule now, or skips its next occurrence.
func (c *call) changeSchedule() error {
	action := c.r.PathValue("action")
	path := schedulesPath + "/" + url.PathEscape(c.r.PathValue("name")) + "/" + action
	switch action {
	case "run":
	case "skip":
		path += "?at=" + url.QueryEscape(c.r.PostForm.Get("at"))
	default:
		return notFound("This action does not exist.")
	}

	if _, err := c.requestAsUser(http.MethodPost, path, nil, nil); err != nil {
		return err
	}

	return c.redirect(Root + "/schedules?done=" + action)
}

// scheduleConcerns returns a concern for each schedule that fails, or for the failure to read the schedules.
func (c *call) scheduleConcerns() []concern {
	const link = Root + "/schedules"
	var list scheduleList
	if err := c.get(schedulesPath, &list); err != nil {
		return []concern{{State: "stopped", Text: "The state of the schedules cannot be read", Link: link}}
	}

	var concerns []concern
	for _, schedule := range list.Items {
		if schedule.Error != "" {
			text := "The schedule " + schedule.Name + " fails"
			concerns = append(concerns, concern{State: "stopped", Text: text, Link: link})
		}
	}

	return concerns
}
