package noun

import "errors"

// ForEach calls the do function for each target. It continues after a failure and returns all errors joined.
func ForEach[T any](targets []T, do func(T) error) error {
	var errs []error
	for _, t := range targets {
		if err := do(t); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
