def post_worker_init(worker):
    len(worker.wsgi.extensions["etcd_config"])
