package main

import (
	"math"

	"github.com/rabbitmq/amqp091-go"
)

// declare creates the exchange, the queue and its dead-letter queue. If one of them exists, use the
// type and the arguments that it was declared with.
func (c consumer) declare(ch *amqp091.Channel) error {
	if err := ch.ExchangeDeclare(c.exchange, "topic", true, false, false, false, nil); err != nil {
		return err
	}
	// Viewing a dead event counts as a delivery, and by default RabbitMQ 4 drops it after 20.
	dead := c.queue + ".dead"
	deadArgs := amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": math.MaxInt32}
	if _, err := ch.QueueDeclare(dead, true, false, false, false, deadArgs); err != nil {
		return err
	}
	args := amqp091.Table{
		"x-queue-type": "quorum", "x-delivery-limit": 20, // for an event that kills the process
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead,
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
	}
	if _, err := ch.QueueDeclare(c.queue, true, false, false, false, args); err != nil {
		return err
	}
	for _, key := range c.keys {
		if err := ch.QueueBind(c.queue, key, c.exchange, false, nil); err != nil {
			return err
		}
	}
	return nil
}
