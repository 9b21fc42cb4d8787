// Package enforce moves tasks off nodes that no longer have the resources that they
// reserve. These tasks stop before their replacements start: what they rely on is
// gone. Tasks that can go on serving meanwhile are moved by package fill.
//
// It creates tasks, so it runs in one group with the other orchestrators.
package enforce
