package vfs

// writeSyncer is a File that can write and sync in one step.
type writeSyncer interface {
	// writeSync reports done as false if the caller must use WriteAt and Sync instead.
	writeSync(name string, p []byte, off int64) (done bool, err error)
}

// WriteSync is WriteAt followed by Sync, for a caller that expects to wait long, and of which several run at once.
// name is for errors: a SyncError, or that of the write.
func WriteSync(f File, name string, p []byte, off int64) error {
	if w, ok := f.(writeSyncer); ok {
		if done, err := w.writeSync(name, p, off); done {
			return err
		}
	}
	if _, err := f.WriteAt(p, off); err != nil {
		return err
	}
	return SyncFailed(name, f.Sync())
}
