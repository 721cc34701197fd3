// Package tidy checks the rules of CONTRIBUTING.md against the source of the whole
// module. It contains only tests:
//
//   - imports: the order of layers (layers_test.go), and the packages with stricter rules (arrows_test.go),
//   - maps: server/README.md, test/README.md and the diagram of layers agree with the code (maps_test.go),
//   - metadata: every space of entries is declared in package spaces,
//   - names and comments: every package has a comment, and there are no leftover
//     markers or vague names (word_test.go),
//   - purity: pure packages use no clock, I/O, goroutine or randomness (pure_test.go),
//   - state: no init functions and no mutable package-level variables (state_test.go),
//   - log lines: keys have one spelling, and an error's key is "error" (log_test.go),
//   - settings: each flag of "chronik serve" has an effect (setting_test.go),
//   - docs: the tests that GUARANTEES.md and TESTING.md name, and the files in ARCHITECTURE.md, exist (testing_test.go),
//   - tests: markers are valid, every feature has some, and few packages are compiled twice (markers_test.go),
//   - links: relative links and anchors resolve (links_test.go),
//   - version: every file that repeats the release number agrees with its source (version_test.go).
//
// Generated code is exempt.
package tidy
