package config

// QueueMemory returns the memory for delayed jobs in a process that may use memory bytes.
func QueueMemory(memory int64) int64 { return min(memory/16, 1<<30) }
