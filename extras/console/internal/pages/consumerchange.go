package pages

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// changeConsumer carries out the action in the request's path.
func (c *call) changeConsumer() error {
	name, action := c.r.PathValue("name"), c.r.PathValue("action")
	var version int
	var err error
	switch action {
	case "pause":
		reason := strings.TrimSpace(c.r.PostForm.Get("reason"))
		_, err = callVerb(c, operatorapi.Pause, operator.PauseRequest{Consumer: name, Reason: reason})
	case "resume":
		_, err = callVerb(c, operatorapi.Resume, operator.ResumeRequest{Consumer: name, Yes: c.isTicked("yes")})
	case "rebuild":
		return c.rebuild(name)
	case "cancel-rebuild":
		version, err = c.cancelRebuild(name)
	case "forget":
		return c.forgetConsumer(name)
	default:
		return notFound("This action does not exist.")
	}

	if err != nil {
		return err
	}

	return c.redirect(consumerResultAddress(name, action, version))
}

// consumerResultAddress returns the address of a consumer's page that confirms an action. version can be 0.
func consumerResultAddress(name, action string, version int) string {
	done := url.Values{"done": {action}}
	if version > 0 {
		done.Set("version", strconv.Itoa(version))
	}

	return consumerPagePath(name) + "?" + done.Encode()
}

func (c *call) rebuild(name string) error {
	warning := "Another rebuild of " + name + " reads the whole log again."
	return c.perform(action{warning: warning}, func() (string, error) {
		result, err := callVerb(c, operatorapi.Rebuild, operator.VersionRequest{Projection: name})
		return consumerResultAddress(name, "rebuild", result.Version), err
	})
}

// cancelRebuild cancels the version that the form names, and returns its number. It leaves any other version alone,
// because the page with the form can be old.
func (c *call) cancelRebuild(name string) (int, error) {
	version, err := strconv.Atoi(c.r.PostForm.Get("version"))
	if err != nil {
		return 0, badRequest("The form names no version. Nothing was changed.")
	}

	list, err := callVerb(c, operatorapi.ListVersions, operatorapi.None{})
	if err != nil {
		return 0, err
	}

	isBeingBuilt := slices.ContainsFunc(list.Items, func(v operator.ProjectionVersion) bool {
		return v.Projection == name && v.Version == version && v.State == operator.VersionBuilding
	})
	if !isBeingBuilt {
		return version, nil
	}

	_, err = callVerb(c, operatorapi.CancelRebuild, operator.VersionRequest{Projection: name})
	if err == nil {
		c.forgetAction(consumerPagePath(name)+"/rebuild", action{})
	}

	return version, err
}

func (c *call) forgetConsumer(name string) error {
	if c.r.PostForm.Get("confirm") != name {
		return invalidField("confirm", "to forget the consumer, type its name")
	}

	_, err := callVerb(c, operatorapi.Forget, operator.ForgetRequest{Consumer: name, Yes: true})
	if ignoreNotFound(err) != nil {
		return err
	}

	return c.redirect(Root + "/consumers?done=forget-consumer")
}

// ignoreNotFound returns nil if err says that something does not exist. A deletion that is sent twice has then
// succeeded.
func ignoreNotFound(err error) error {
	if failure, ok := errors.AsType[*api.Problem](err); ok && failure.Status == http.StatusNotFound {
		return nil
	}

	return err
}

// confirmation returns the message that follows an action, given the parameters of the consumer's page. The page keeps
// these parameters while it refreshes itself, so the message says only what the current status shows.
func (c *consumer) confirmation(params url.Values) string {
	action := params.Get("done")
	version, _ := strconv.Atoi(params.Get("version")) // 0 is no version
	isBeingBuilt := c.Rebuild != nil && c.Rebuild.Version == version
	switch {
	case c.State == operator.StateUnknown:
		return ""
	case action == "pause" && c.State == operator.StatePausing:
		return "The pause has begun. The state is “pausing” until all running calls have finished."
	case action == "pause" && c.State == operator.StatePaused:
		return "The consumer is paused."
	case action == "resume" && c.Pause == nil:
		return "The pause has ended."
	case version <= 0:
		return ""
	case action == "rebuild" && isBeingBuilt:
		return fmt.Sprintf("Version %d has been requested.", version)
	case action == "rebuild" && c.Version == version:
		return fmt.Sprintf("The rebuild has finished. Queries read version %d.", version)
	case action == "cancel-rebuild" && c.Version == version:
		return fmt.Sprintf("It was too late to cancel the rebuild. Queries read version %d.", version)
	case action == "cancel-rebuild" && !isBeingBuilt:
		return fmt.Sprintf("Version %d is no longer being built.", version)
	}

	return ""
}

// isTicked reports whether a checkbox of the parsed form is ticked.
func (c *call) isTicked(name string) bool { return c.r.PostForm.Get(name) == "true" }
