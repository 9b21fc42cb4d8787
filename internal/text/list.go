package text

import (
	"fmt"
	"strings"
)

// List joins the first items, up to the given maximum, and counts the rest: "a, b and 3 more".
func List(items []string, most int) string {
	if more := len(items) - most; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:most], ", "), more)
	}
	return strings.Join(items, ", ")
}
