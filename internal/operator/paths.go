package operator

import "net/url"

// Prefix is the path of the API, both on the public port and on the operations port.
const Prefix = "/v1/pipeline"

// MaxRequestBytes limits the body of a request. The routes of the gateway have the same limit.
const MaxRequestBytes = 8 << 20

// ConsumerPath returns the path below Prefix of a verb for one consumer, such as "/orders/rebuild".
func ConsumerPath(consumer, verb string) string { return "/" + url.PathEscape(consumer) + "/" + verb }
