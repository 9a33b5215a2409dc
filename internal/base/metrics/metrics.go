// Package metrics contains the helpers with which the stages and features define their Prometheus metrics.
//
// The engines do not depend on Prometheus: they call hooks when something happens, and their state is read at each
// scrape. Labels never contain IDs.
package metrics

import "github.com/prometheus/client_golang/prometheus"

// DurationBuckets are the histogram buckets for durations in seconds, from half a millisecond to 16 s.
var DurationBuckets = prometheus.ExponentialBuckets(0.0005, 2, 16)

// NewCounter returns a counter that is not registered yet.
func NewCounter(name, help string, labels ...string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

// NewHistogram returns a histogram that is not registered yet.
func NewHistogram(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// NumberOf returns the value of a gauge for a condition: 1 or 0.
func NumberOf(condition bool) float64 {
	if condition {
		return 1
	}

	return 0
}

// Gauge returns the current value of a gauge, for a prometheus.Collector.
func Gauge(desc *prometheus.Desc, value float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
}
