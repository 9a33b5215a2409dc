package jobqueue
