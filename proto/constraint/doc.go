// Package constraint parses and matches placement constraints such as "node.labels.zone==a".
//
// The syntax is Docker Swarm's: KEY==VALUE or KEY!=VALUE, with optional spaces around the operator. All constraints
// in a list must be satisfied. Values are compared in full, ignoring case. A missing label has the value "". There
// are two differences from Swarm. An unknown key is a parse error, whereas Swarm accepts the key and matches no
// node. Architecture aliases match each other: amd64 equals x86_64, and arm64 equals aarch64.
package constraint
