package kafka

import (
	"math"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// LimitByPartition works around a bug of kfake: if a response ends because it reaches the size of the whole fetch, it
// lacks the aborted transactions of its last partition, and clients take their records for committed. (kfake of
// 2026-09-18, "break full" in 01_fetch.go.) With this, each partition is limited to its part of that size instead.
func LimitByPartition(c *kfake.Cluster) {
	c.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := r.(*kmsg.FetchRequest)
		if req.MaxBytes == math.MaxInt32 { // it has been here before
			return nil, nil, false
		}

		req.SessionID, req.SessionEpoch = 0, -1 // without a session, each request has all partitions
		n := 0
		for _, t := range req.Topics {
			n += len(t.Partitions)
		}

		for _, t := range req.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				p.PartitionMaxBytes = max(1, min(p.PartitionMaxBytes, req.MaxBytes/int32(n)))
			}
		}

		req.MaxBytes = math.MaxInt32
		return nil, nil, false
	})
}
