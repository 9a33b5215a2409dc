package pages

import (
	"cmp"
	"fmt"
	"html"
	"html/template"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
)

// A template does not know the names of users. It leaves a placeholder for each user, and namePeople replaces all of
// them with the results of one request. Users' text cannot contain a placeholder, because its "<" is escaped.

// The forms in which a user is shown.
const (
	asLink = "link"
	asText = "text"
	// asRemark follows a value that may be the ID of a user. It is empty unless the name is known.
	asRemark = "remark"
)

var personPlaceholder = regexp.MustCompile(`<person (link|text|remark) ([^>]+)>`)

func placeholderOf(form, id string) string { return "<person " + form + " " + id + ">" }

// userIDOf returns the ID in a principal such as "user:u-1", or "" for any other text.
func userIDOf(principal string) string {
	id, isUser := strings.CutPrefix(principal, "user:")
	if !isUser || event.CheckStreamID(id) != nil {
		return ""
	}

	return id
}

// personLink renders a principal. A user is shown by name, with a link to the user's page.
func personLink(principal string) template.HTML { return personHTML(asLink, principal) }

// personText is like personLink, for use within another link.
func personText(principal string) template.HTML { return personHTML(asText, principal) }

//nolint:gosec // The text is escaped, and a valid ID has no special characters.
func personHTML(form, principal string) template.HTML {
	if id := userIDOf(principal); id != "" {
		return template.HTML(placeholderOf(form, id))
	}

	return template.HTML(html.EscapeString(principal))
}

// nameRemark renders the name of the user whom a value identifies, such as the customer of an order. It is empty for
// any other value.
func nameRemark(value string) template.HTML {
	id := strings.TrimPrefix(value, "user:")
	if uuid.Validate(id) != nil || event.CheckStreamID(id) != nil { // The IDs of built-in accounts are UUIDs.
		return ""
	}

	return template.HTML(placeholderOf(asRemark, id)) //nolint:gosec // A valid ID has no special characters.
}

// namePeople replaces the placeholders in a page.
func (c *call) namePeople(page []byte) []byte {
	var ids, possibleIDs []string
	for _, match := range personPlaceholder.FindAllSubmatch(page, -1) {
		switch id := string(match[2]); {
		case c.isOwnID(id):
		case string(match[1]) == asRemark:
			possibleIDs = append(possibleIDs, id)
		default:
			ids = append(ids, id)
		}
	}

	names := c.lookUpNames(slices.Concat(ids, possibleIDs))
	return personPlaceholder.ReplaceAllFunc(page, func(placeholder []byte) []byte {
		match := personPlaceholder.FindSubmatch(placeholder)
		form, id := string(match[1]), string(match[2])
		name := html.EscapeString(names[id])
		if c.isOwnID(id) {
			name = "you"
		}

		switch {
		case form == asRemark && name == "":
			return nil
		case form == asRemark:
			return fmt.Appendf(nil, ` <bdi class="faint">(%s)</bdi>`, name)
		case name == "":
			return []byte("user:" + id)
		case c.isOwnID(id):
			return []byte(name)
		case form == asText:
			return fmt.Appendf(nil, `<bdi title="user:%s">%s</bdi>`, id, name)
		}

		return fmt.Appendf(nil, `<a href="%s/users/%s" title="user:%[2]s"><bdi>%s</bdi></a>`, Root, id, name)
	})
}

func (c *call) isOwnID(id string) bool { return c.session != nil && c.session.User == id }

// seesUsers reports whether the console may request the names of users. Each denied request would add a line to the
// audit log.
func (c *call) seesUsers() bool {
	return !c.cfg.WithoutAccounts && c.session != nil && c.session.Sees("users")
}

const (
	// idsPerRequest keeps the address of a request short.
	idsPerRequest = 100
	// maxNames limits the lookups for a page, because a state can have any number of IDs.
	maxNames = 400
)

// lookUpNames returns the names of those users that exist, by ID. The names only add to a page, so it omits those that
// it cannot get.
func (c *call) lookUpNames(ids []string) map[string]string {
	if !c.seesUsers() {
		return nil
	}

	var distinct []string
	for _, id := range ids {
		if len(distinct) < maxNames && !slices.Contains(distinct, id) {
			distinct = append(distinct, id)
		}
	}

	names := map[string]string{}
	for batch := range slices.Chunk(distinct, idsPerRequest) {
		var found userList
		query := url.Values{"ids": {strings.Join(batch, ",")}, "limit": {fmt.Sprint(idsPerRequest)}}
		if c.getOptional("/v1/users?"+query.Encode(), &found) != nil {
			break
		}

		for _, person := range found.Items {
			names[person.ID] = cmp.Or(person.Name, person.Email)
		}
	}

	return names
}
