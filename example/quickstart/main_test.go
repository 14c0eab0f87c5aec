package main

func Example() {
	main()
	// Output:
	// to ada@example.com: order_confirmation {"order":1}
	// sent: 1
}
