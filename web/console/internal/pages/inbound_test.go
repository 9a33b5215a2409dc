package pages_test

import (
	"net/url"
	"strings"
	"testing"
)

func TestInboundTopic(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order","partitions":` + someParts + `}],
		"consumers":[
		{"name":"payments","kind":"inbound","running":true,"topic":"bank.payments","lag":5,"deadLetters":2,
			"waiting":1200,"inbound":{"partitions":` + someParts + `,
			"records":[{"id":7,"partition":1,"offset":40,"key":"<b>","reason":"decode the value","attempts":1}]}},
		{"name":"scans","kind":"inbound","running":true,"topic":"scans","problem":"no such topic","inbound":{}}]}`
	for path, all := range map[string][]string{
		"/console/": {
			"payments has 2 dead-lettered records", "scans cannot continue: no such topic", "Topic bank.payments",
			"1,200 waiting",
		},
		"/console/pipeline/payments": {"1@40", "&lt;b&gt;", "decode the value", `name="record" value="7"`},
		"/console/pipeline/scans":    {"no such topic", "runbook/inbound.md"},
	} {
		p := b.get(path)
		for _, want := range all {
			if p.status != 200 || !strings.Contains(p.body, want) {
				t.Errorf("%s: got the status %d and this page, want %s in it:\n%s", path, p.status, want, p.body)
			}
		}
	}

	b.api.responses["/v1/pipeline/payments/retry?record=7"] = `{"events":1}`
	const want = "/console/pipeline/payments?done=retry"
	if p := b.post("/console/pipeline/payments/retry", url.Values{"record": {"7"}}); p.to() != want {
		t.Errorf("got %+v, want a redirect to %s", p, want)
	}
}
