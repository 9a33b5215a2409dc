package harness

import "encoding/base64"

// PersonalDataKeys is the environment variable with a wrapping key, which programs with personaldata.Part need.
var PersonalDataKeys = "CQRSFLOW_PERSONAL_DATA_KEYS=a:" + base64.StdEncoding.EncodeToString(make([]byte, 32))
