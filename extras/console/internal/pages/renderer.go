package pages

import (
	"bytes"
	"html/template"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// view is the template of a page, combined with the layout. It is safe for concurrent use.
//
// Some functions of a template depend on the request, for example on its time zone. Functions are bound to a template,
// and copying a template is slow, so a view keeps copies that it lends to one request at a time.
type view struct {
	source *template.Template // is never executed, because it could no longer be copied
	idle   sync.Pool          // of *renderer
}

// execute renders the page for a request.
func (v *view) execute(c *call, data page) ([]byte, error) {
	r, ok := v.idle.Get().(*renderer)
	if !ok {
		clone, err := v.source.Clone()
		if err != nil {
			return nil, err
		}

		r = &renderer{}
		r.template = clone.Funcs(r.funcs())
	}

	r.call = c
	defer func() {
		*r = renderer{template: r.template}
		v.idle.Put(r)
	}()
	var html bytes.Buffer
	err := r.template.ExecuteTemplate(&html, "layout", data)
	if err == nil && len(r.fields.errors) > 0 { // see fieldErrors
		html.Reset()
		err = r.template.ExecuteTemplate(&html, "layout", data)
	}

	return html.Bytes(), err
}

// renderer is a copy of a view's template, with the request that it currently renders.
type renderer struct {
	template *template.Template
	call     *call
	fields   fieldErrors
}

// funcs returns the functions of templates that depend on the request.
func (r *renderer) funcs() template.FuncMap {
	return template.FuncMap{
		"zone":   func() string { return r.call.zone.String() },
		"at":     func(t time.Time) template.HTML { return r.call.zone.element(t, exactLayout) },
		"second": func(t time.Time) template.HTML { return r.call.zone.element(t, time.DateTime) },
		"minute": func(t time.Time) template.HTML { return r.call.zone.element(t, minuteLayout) },
		"picker": func(t time.Time) string { return r.call.zone.format(t, pickerLayout) },
		"daysAgo": func(days int) time.Time {
			year, month, day := r.call.cfg.Now().In(r.call.zone.Location).Date()
			return time.Date(year, month, day-days, 0, 0, 0, 0, time.UTC)
		},

		"sentence": func(text string) template.HTML { return r.call.zone.sentence(text) },
		"tooltip":  func(text string) string { return r.call.zone.tooltip(text) },

		"offers":     func() *offers { return r.call.offers() },
		"ref":        func(address event.Address) streamRef { return r.call.refTo(address) },
		"refusedRef": func(refusal api.Refusal) streamRef { return r.call.refToRefused(refusal) },

		"note":     r.fields.note,
		"errorsOf": r.fields.of,
		// "typed" returns what the user has entered into an input of a form that is shown again, or else the default.
		"typed": func(name, byDefault string) string {
			if r.call.typed.Has(name) {
				return r.call.typed.Get(name)
			}

			return byDefault
		},
	}
}
