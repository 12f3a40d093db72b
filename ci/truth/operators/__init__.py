"""Tests the verdicts on a running Redis or etcd against what an application suffered. Start at `trial.perform`.

case, draw                                 what a seed means
lab, certificates                          ports, processes and files of one case
store, redis_*, etcd_store, fronts         the servers, and what stands before them
deployment, command                        both together, and the command that tests them
incidents, public_incidents                what happens to them during the load
independent_client, connections            the application
judge, audit                               the right exit codes, and the check of the keys
run, report                                the driver
"""
