package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/internal/base/metrics"
)

var (
	diskFreeDesc = prometheus.NewDesc("cqrsflow_store_disk_free_bytes",
		"Available space on the disk of the local stores.", nil, nil)
	diskSizeDesc = prometheus.NewDesc("cqrsflow_store_disk_size_bytes",
		"Size of the disk of the local stores.", nil, nil)
)

// diskCollector is the prometheus.Collector of the disk that has a command processor's local stores.
type diskCollector struct {
	space func() (free, size uint64, err error)
}

// Describe implements prometheus.Collector.
func (diskCollector) Describe(descs chan<- *prometheus.Desc) {
	descs <- diskFreeDesc
	descs <- diskSizeDesc
}

// Collect implements prometheus.Collector.
func (d diskCollector) Collect(out chan<- prometheus.Metric) {
	free, size, err := d.space()
	if err != nil {
		return // the directory does not exist before the first store
	}

	out <- metrics.Gauge(diskFreeDesc, float64(free))
	out <- metrics.Gauge(diskSizeDesc, float64(size))
}
