//! Launches of machines with a GPU.

use rebound_aws::Access;
use rebound_core::cloud::CloudCall;
use rebound_ec2::region::{GpuImages, Region};
use rebound_ec2_program::Ec2;
use rebound_pricer::catalogue::Arch;

use crate::calls::{fleet, launch};
use crate::wire::{Wire, region};

#[tokio::test]
async fn only_types_with_a_gpu_get_its_image_and_its_disk() {
    let gpu = Some(GpuImages {
        images: [(Arch::X86, "ami-0b".to_owned())].into(),
        device: "/dev/xvda".to_owned(),
        disk_gib: 95,
    });
    let mut call = launch(&["euw1-az1", "euw1-az2"]);
    if let CloudCall::Launch { wanted, .. } = &mut call {
        wanted.choices[1].instance_type = "g4dn.xlarge".to_owned();
    }
    let wire = Wire::start([fleet("", "")]).await;
    let ec2 = Ec2::new(
        "shelf",
        &[Region { gpu, ..region() }],
        &Access::local(wire.address),
    )
    .await;
    ec2.unwrap().call(&call).await;
    let asked = wire.asked().remove(0);
    let fields = [
        "ImageId",
        "BlockDeviceMapping.1.DeviceName",
        "BlockDeviceMapping.1.Ebs.VolumeSize",
    ];
    let of = |choice| {
        fields.map(|field| {
            asked
                .get(&format!("LaunchTemplateConfigs.1.Overrides.{choice}.{field}"))
                .map(String::as_str)
        })
    };
    assert_eq!(of(1), [Some("ami-0a"), None, None]);
    assert_eq!(of(2), [Some("ami-0b"), Some("/dev/xvda"), Some("95")]);
}
