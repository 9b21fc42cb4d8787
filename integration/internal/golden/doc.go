// Package golden writes and opens a release's golden files: its state directories, contexts and backups.
// tools/compat/DESIGN.md describes them.
package golden
