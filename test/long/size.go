package long

// Size returns full if long tests are enabled, and otherwise quick. It chooses a number of seeds or records.
func Size[T any](quick, full T) T {
	if Enabled() {
		return full
	}
	return quick
}
