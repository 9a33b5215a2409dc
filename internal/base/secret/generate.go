package secret

import "encoding/base64"

// GenerateText returns a random key in the text form that ParseKeys reads. Use it in tests and benchmarks.
func GenerateText(id string) string {
	_, key := Generate(id).Current()
	return id + ":" + base64.StdEncoding.EncodeToString(key)
}
