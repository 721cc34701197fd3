package record

// Rest returns the records that Next has not read yet, decompressed but still encoded. The
// difference before and after a Next is one record, which Decode accepts. The bytes are valid
// until the next Reset.
func (r *Reader) Rest() []byte { return r.rest }

// Decode decodes one record that was cut from the Rest of the batch with the header h. It ends
// the iteration of the current batch. rec aliases encoded, and its Headers slice is valid until
// the next Decode or Next. The error is ErrRecord.
func (r *Reader) Decode(h *Header, encoded []byte, rec *Record) error {
	r.h, r.rest, r.left, r.last, r.err = *h, encoded, 1, -1, nil
	r.Next(rec)
	r.rest = nil
	return r.err
}

// ResetToRecord is like Reset for one encoded record of the batch that h describes.
func (r *Reader) ResetToRecord(h Header, encoded []byte) {
	r.h, r.rest, r.left, r.last, r.err = h, encoded, 1, -1, nil
}
