// Package console tests the web console of "creto dev", over HTTP and in Chromium.
//
// A browser test is a script in testdata that imports harness.mjs, and a Go test that calls
// runScript. All tests share one cluster, so a script must not depend on the absence of other
// requests. To keep a screenshot of every checked page, name a directory in CRETO_SCREENSHOTS.
// "make screenshots" does that for every page of a seeded week, including the README's picture.
//
// The browser has a virtual authenticator and runs axe-core. One test follows an approval from
// LangGraph to offline evidence, through a leader kill.
//
// To regenerate the README's picture of the console:
//
//	make screenshots && cp bin/screenshots/readme-console.png docs/images/console.png
//
// The handbook's picture of the control record is the top 1360 by 1440 px of report.html, from
// "creto audit controls" on "creto dev --sample".
package console
