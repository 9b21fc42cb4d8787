// Package stacks deploys releases of a complete application on real nodes: nginx with a route, an API, a worker, a
// migration and Postgres. The API, the worker and the migration share an image. The API depends on the migration, and
// the worker only on the database.
//
// Each [Row] gets its own stack, and is checked against these rules:
//
//  1. After a deploy with status 0, every service runs the new version, and the site responds.
//  2. After any other status, the output lists what each service runs, and the list is true.
//  3. The printed undo command returns every service to the previous version, and the site responds.
//  4. A partly deployed stack can be scaled.
//  5. No process starts on a schema that is older than its code.
//  6. Every migration that starts also reaches its end.
//
// The evidence does not come from muster. The application reports each start to a journal in the test, and the versions
// of the containers are read from /proc.
package stacks
