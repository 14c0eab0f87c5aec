# count-tests.awk: sums up the output of go test -v, in which "-- NAME" begins each package and
# "FAILED" follows one that has failed. It fails if a package has failed or has run no test.
#
# Only tests without subtests count, because Go reports a test as passed even if all of its subtests
# were skipped.

/^-- / { package = $2; passes[package] = 0 }
/^FAILED/ { failed = failed " " package }

$1 == "---" && $2 ~ /^(PASS|FAIL|SKIP):$/ {
	name = package SUBSEP $3
	result[name] = $2
	while (index(name, SUBSEP) && sub(/\/[^\/]*$/, "", name)) has_subtests[name] = 1
}

END {
	for (name in result) {
		if (name in has_subtests) continue
		count[result[name]]++
		split(name, parts, SUBSEP)
		if (result[name] == "PASS:") passes[parts[1]]++
	}
	for (package in passes) if (!passes[package]) empty = empty " " package
	printf "%d passed, %d failed, %d skipped", count["PASS:"], count["FAIL:"], count["SKIP:"]
	if (failed) printf "; FAILED:%s", failed
	if (empty) printf "; NO TEST PASSED:%s", empty
	print ""
	exit failed != "" || empty != "" || !count["PASS:"]
}
