// Package bytecount reports the progress of a transfer.
package bytecount

import "time"

// Writer counts the bytes that are written to it, and reports the total at most once per Period.
type Writer struct {
	Now    func() time.Time
	Period time.Duration
	Report func(total int64)
	// Last is the time of the last report. If it is zero, the first write is reported.
	Last time.Time

	total int64
}

// Write implements io.Writer. It never fails.
func (w *Writer) Write(p []byte) (int, error) {
	w.total += int64(len(p))
	if now := w.Now(); now.Sub(w.Last) >= w.Period {
		w.Last = now
		w.Report(w.total)
	}
	return len(p), nil
}
