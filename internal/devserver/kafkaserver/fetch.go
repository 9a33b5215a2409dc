package kafkaserver

import (
	"math"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// LimitByPartition works around a bug in kfake (commit 01f206a7e32c, "break full" in 01_fetch.go). If a response
// reaches the size limit of the whole fetch, the response omits the list of aborted transactions for its last
// partition, and clients treat the aborted records as committed. LimitByPartition limits each partition to an equal
// share of that size, and removes the limit on the whole fetch.
func LimitByPartition(cluster *kfake.Cluster) {
	// The callback modifies the request. It returns false as its last result, so that kfake then handles the request.
	cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.FetchRequest)
		if req.MaxBytes == math.MaxInt32 { // this request has already been rewritten
			return nil, nil, false
		}

		// Without a fetch session, each request lists all partitions.
		req.SessionID = 0
		req.SessionEpoch = -1

		partitions := 0
		for _, topic := range req.Topics {
			partitions += len(topic.Partitions)
		}

		for _, topic := range req.Topics {
			for i := range topic.Partitions {
				partition := &topic.Partitions[i]
				partition.PartitionMaxBytes = max(1, min(partition.PartitionMaxBytes, req.MaxBytes/int32(partitions)))
			}
		}

		req.MaxBytes = math.MaxInt32
		return nil, nil, false
	})
}
