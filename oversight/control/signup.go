package control

// SignsUp is the Facts.State of a binding that lets its workload sign up customers.
const SignsUp = "sign-up"

// SignUpText says what such a workload can do. It is part of the record's format.
const SignUpText = "can sign up customers, change their subscriptions and give them credit"
