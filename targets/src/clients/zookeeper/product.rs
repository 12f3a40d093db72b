//! The descriptor of ZooKeeper.

use super::DRIVER;
use crate::clients::product::Product;
use crate::clients::product::data::DataSign;

pub(in crate::clients) static PRODUCT: Product = Product {
    images: &["zookeeper", "cp-zookeeper"],
    tools: &["zkCli.sh"],
    port_settings: &["clientPort", "ZOO_PORT", "ZOO_PORT_NUMBER", "ZOOKEEPER_CLIENT_PORT"],
    usual_files: &["/conf/zoo.cfg"],
    cluster_marks: &["server.1", "zoo_servers", "zookeeper_servers"],
    precedence: 6,
    data: &[DataSign::Directory { name: "version-2", entry: "" }],
    is_coordinator: true,
    ..Product::new(&DRIVER, 2181)
};
