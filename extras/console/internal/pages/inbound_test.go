package pages_test

import (
	"strings"
	"testing"
)

func TestInboundTopic(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order","partitions":` + someParts + `}],
		"consumers":[
		{"name":"payments","kind":"inbound","running":true,"topic":"bank.payments","lag":5,"deadLetters":2,
			"waiting":1200,"inbound":{"partitions":` + someParts + `}},
		{"name":"scans","kind":"inbound","running":true,"topic":"scans","problem":"no such topic","inbound":{}}]}`
	for path, all := range map[string][]string{
		"/console/": {
			"payments has 2 dead letters", "scans cannot continue: no such topic", "Topic bank.payments",
			"Waiting: 1,200",
		},
		"/console/pipeline/payments": {"Dead letters: 2", "Waiting: 1,200", "/console/jobs?consumer=payments"},
		"/console/pipeline/scans":    {"no such topic", "runbook/failed-work.md"},
	} {
		p := b.get(path)
		for _, want := range all {
			if p.status != 200 || !strings.Contains(p.body, want) {
				t.Errorf("%s: got the status %d and this page, want %s in it:\n%s", path, p.status, want, p.body)
			}
		}
	}
}
