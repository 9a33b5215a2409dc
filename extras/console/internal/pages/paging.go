package pages

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// The API's cursors only lead forward. So the address of a page has the cursor of that page, followed by the cursors of
// the pages before it, the latest first. Any process can then link to the previous page.

// maxTrailBytes limits the cursors in an address, because proxies limit the length of a request. An empty cursor marks
// the place where earlier ones were left out.
const maxTrailBytes = 4000

// pager has the addresses of the pages around a page of a list. An address is empty if there is no such page.
type pager struct{ First, Previous, Next string }

// cursor returns the cursor of the page that the browser has selected, or "" for the first page.
func (c *call) cursor() string { return c.r.URL.Query().Get("cursor") }

// pagerOf returns the pager of the selected page. path is below Root, and next is the cursor in the API's response.
func (c *call) pagerOf(path string, filter url.Values, next string) pager {
	return newPager(c.r.URL.Query()["cursor"], next, func(trail []string) string {
		params := url.Values{"cursor": trail}
		maps.Copy(params, filter)
		return pageAddress(path, params)
	})
}

// newPager returns the pager of a page with a trail of cursors. link returns the address of the page with a trail.
func newPager(trail []string, next string, link func(trail []string) string) (links pager) {
	if len(trail) > 0 && trail[0] == "" {
		trail = nil
	}

	if len(trail) > 1 {
		links.First = link(nil)
	}
	if len(trail) == 1 || (len(trail) > 1 && trail[1] != "") {
		links.Previous = link(trail[1:])
	}
	if next != "" {
		links.Next = link(shortenTrail(slices.Concat([]string{next}, trail)))
	}

	return links
}

func shortenTrail(trail []string) []string {
	size := 0
	for i, cursor := range trail {
		size += len("&cursor=") + len(url.QueryEscape(cursor))
		if i > 0 && size > maxTrailBytes {
			return append(trail[:i], "")
		}
	}

	return trail
}

// pageAddress returns the address of a page below Root.
func pageAddress(path string, params url.Values) string {
	return strings.TrimSuffix(Root+path+"?"+params.Encode(), "?")
}

// linkWith returns the address of a page with a filter, and with further parameters as pairs of names and values.
func linkWith(path string, filter url.Values, pairs []string) string {
	params := maps.Clone(filter)
	for pair := range slices.Chunk(pairs, 2) {
		params.Set(pair[0], pair[1])
	}

	return pageAddress(path, params)
}

// pageQuery returns the API's parameters for the selected page of the items that match a filter.
func (c *call) pageQuery(filter url.Values) url.Values {
	query := url.Values{"limit": {"50"}}
	maps.Copy(query, filter)
	if cursor := c.cursor(); cursor != "" {
		query.Set("cursor", cursor)
	}

	return query
}

// filterOf returns those of some parameters in the request's address that are not empty.
func (c *call) filterOf(names ...string) url.Values {
	filter := url.Values{}
	query := c.r.URL.Query()
	for _, name := range names {
		if value := strings.TrimSpace(strings.Join(query[name], ",")); value != "" {
			filter.Set(name, value)
		}
	}

	return filter
}
