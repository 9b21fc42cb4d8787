// Package dashboard tests the pages and actions of the dashboard on the in-process cluster.
package dashboard
