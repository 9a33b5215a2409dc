package svgchart

import (
	_ "embed"
	"html/template"
)

//go:embed report.css
var style string

// Style returns the CSS of a one-page report with charts, for a style element.
func Style() template.CSS { return template.CSS(style) }
