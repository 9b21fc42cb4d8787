package verdict

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/muster/muster/internal/errtext"
)

// Report collects the errors and warnings about one object.
type Report struct {
	Errors   field.ErrorList
	Warnings []string
}

// Reject records that muster cannot implement a field. The message names the remedy.
func (r *Report) Reject(path *field.Path, format string, args ...any) {
	r.Errors = append(r.Errors, field.Forbidden(path, fmt.Sprintf(format, args...)))
}

// Check rejects a field if err, the result of one of muster's own validators, is not nil.
func (r *Report) Check(path *field.Path, err error) {
	if err != nil {
		r.Reject(path, "%s", errtext.Line(err))
	}
}

// Warn records that a field has no effect, or not the same effect as in Kubernetes.
func (r *Report) Warn(path *field.Path, format string, args ...any) {
	if line := path.String() + ": " + fmt.Sprintf(format, args...); !slices.Contains(r.Warnings, line) {
		r.Warnings = append(r.Warnings, line)
	}
}
