//go:build !linux

package segment

const canMap = false

func mapCached(string, int64, int) []byte { return nil }

func unmap([]byte) {}
