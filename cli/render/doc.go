// Package render formats cluster data as text: tables, Go templates and JSON, like Docker's
// --format, --quiet and --filter.
package render
