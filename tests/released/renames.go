package main

import "slices"

// undoRenames files the declarations of each renamed directory under the name that it had in the
// release, so that its tests do not count as removed. A directory counts as renamed if it is gone,
// and a new one declares all of its tests.
func (s *sources) undoRenames(release *sources) {
	before, today := release.testsByDir(), s.testsByDir()
	for old, tests := range before {
		for dir, names := range today {
			missing := func(test string) bool { return !slices.Contains(names, test) }
			if today[old] == nil && before[dir] == nil && !slices.ContainsFunc(tests, missing) {
				s.rename(dir, old)
			}
		}
	}
}

func (s *sources) testsByDir() map[string][]string {
	names := map[string][]string{}
	for _, test := range s.tests {
		names[test.dir] = append(names[test.dir], test.name)
	}
	return names
}

func (s *sources) rename(from, to string) {
	for declared, texts := range s.texts {
		if declared.dir == from {
			s.texts[symbol{to, declared.name}] = texts
		}
	}
}
