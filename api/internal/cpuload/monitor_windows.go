package cpuload

import (
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var getSystemTimes = sync.OnceValue(func() *windows.LazyProc {
	return windows.NewLazySystemDLL("kernel32.dll").NewProc("GetSystemTimes")
})

// Monitor is for use by one goroutine. The zero value is ready.
type Monitor struct{ usage usage }

// Contended reports whether other processes have recently competed for the CPUs.
// It is false on the first call, and if the system provides no statistics.
func (m *Monitor) Contended(now time.Time) bool {
	var idle, kernel, user, created, exited, ownKernel, ownUser windows.Filetime
	ok, _, _ := getSystemTimes().Call(uintptr(unsafe.Pointer(&idle)), uintptr(unsafe.Pointer(&kernel)), uintptr(unsafe.Pointer(&user)))
	if ok == 0 || windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &ownKernel, &ownUser) != nil {
		return false
	}
	return m.usage.observe(now, cpuTimes{
		total: ticks(kernel) + ticks(user), // kernel time includes idle time
		idle:  ticks(idle),
		own:   ticks(ownKernel) + ticks(ownUser),
	})
}

// ticks reads a duration. Filetime.Nanoseconds would treat it as a date.
func ticks(t windows.Filetime) int64 { return int64(t.HighDateTime)<<32 | int64(t.LowDateTime) }
