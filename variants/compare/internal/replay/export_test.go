package replay

// StateBytesForTest sets StateBytes to a value that may be below the minimum.
func StateBytesForTest(c *Config, n int64) { c.StateBytes, c.allowSmallStateBytes = n, true }
