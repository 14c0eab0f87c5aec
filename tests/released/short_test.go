package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPackageWithoutShortTestsIsSkipped(t *testing.T) {
	const imports = `import ("testing"; "` + module + `/tests/internal/rig")` + "\n"
	const test = "\nfunc TestOpen(t *testing.T) { rig.Open() }\n"
	r := newRepository(t, map[string]string{
		"tests/internal/rig/rig.go": "package rig\nfunc Open() int { return 1 }\n",
		"tests/bank/bank_test.go":   "package bank\n" + imports + test,
		"tests/shop/shop.go":        "package shop\nfunc Start() {}\n",
		"tests/shop/shop_test.go": "package shop\n" + imports +
			"func TestMain(*testing.M) { Start() }" + test,
	})
	r.edit("tests/internal/rig/rig.go", "return 1", "return 2")
	output, problems := r.check(gate{})
	require.Empty(t, problems)
	require.Contains(t, output, "1 ran, 1 skipped")

	_, problems = r.check(gate{all: true})
	require.Equal(t, []string{"tests/" + broken}, problems, "without -short, its tests must run")

	r.edit("tests/shop/shop.go", "{}", "{ panic(1) }")
	require.Equal(t, []string{"tests/" + broken}, r.problems())
	r.edit("tests/shop/shop.go", "Start", "Begin")
	require.Equal(t, []string{"tests/" + broken}, r.problems())
}
